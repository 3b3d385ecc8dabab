"""After each single change, a newly started scheduler has the same cache and binds no more pods."""

import pytest

from podling.controlplane.scheduler.domain_counts import PodQuery
from podling.kube.objects import meta
from tests import manifests
from tests.controlplane.bench import on_bench
from tests.controlplane.walks import UNDONE, add, become, relabel, remove, report, respec, walk
from tests.twin import objects as a

APART = a.required("podAntiAffinity", [a.beside()])
NEAR_DB = a.required("podAffinity", [a.beside(a.ZONE, {"app": "db"})])
DISK = [{"name": "disk", "gcePersistentDisk": {"pdName": "one"}}]
RESIDENT = a.pod(
    "resident",
    nodeName="node-a",
    requests={"cpu": "3"},
    host_port=80,
    volumes=DISK,
    owner=manifests.an_owner("ReplicaSet"),
    affinity=a.required("podAntiAffinity", [a.beside(labels={"app": "shunned"})]),
)
WAITING = {
    "room": {"requests": {"cpu": "2"}},
    "port": {"host_port": 80},
    "disk": {"volumes": DISK},
    "label": {"nodeSelector": {"fast": "yes"}},
    "apart": {"affinity": APART},
    "near": {"affinity": NEAR_DB},
    "shunned": {"labels": {"app": "shunned"}},
    "spread": {"labels": a.WEB, "topologySpreadConstraints": a.spread(a.ZONE, minDomains=3)},
}
"""Pods that each fit nowhere for one reason."""
CHANGES = [
    remove("Pod/resident", RESIDENT),
    relabel("Pod/resident", app="db"),
    add(a.pod("db", labels={"app": "db"}, nodeName="node-a")),
    add(a.node("d", "d")),
    remove("Node/node-a", a.node("a")),
    relabel("Node/node-a", fast="yes"),
    report("Node/node-a", allocatable={"cpu": "8"}, images=[{"names": ["x:1"], "sizeBytes": 9}]),
    respec("Node/node-b", taints=None),
    respec("Node/node-c", unschedulable=False),
]
NODES = [a.node("a"), a.node("b", "b", taints=[a.taint("NoSchedule")])]
NODES.append(a.node("c", "b", unschedulable=True))


class OfWeb(PodQuery):
    def matches(self, pod):
        return pod.labels.get("app") == "web"


def cache_of(scheduler):
    snapshot = scheduler._cluster.snapshot()
    nodes = {
        node.facts.name: (
            (node.facts, node.pods, {key: pod.started for key, pod in node.pods.items()}),
            (+node.requested, node.assumed_cpu, node.assumed_memory),
            (sorted(node.host_ports), dict(node.groups)),
        )
        for node in snapshot.nodes
    }
    sums = snapshot.affinities, snapshot.image_nodes, snapshot.label_keys, snapshot.nominated
    rest = scheduler._cluster._homeless, scheduler._cluster._assumed, len(scheduler._pending)
    return nodes, list(map(dict, sums)), snapshot.count(OfWeb(a.ZONE)), scheduler._waiting, rest


def compare(bench, step):
    writes, fresh = bench.from_scratch()
    assert not [each for each in writes if each.endswith("/binding")], step
    assert cache_of(bench.scheduler) == cache_of(fresh), step


@pytest.mark.ci
@on_bench("scheduler")
def test_no_pod_waits_that_a_new_scheduler_would_bind(bench):
    pods = {name: a.pod(name, **{"labels": {}} | spec) for name, spec in WAITING.items()}
    bench.create(*NODES, RESIDENT, *pods.values())
    for step in walk(bench, CHANGES):
        compare(bench, step)
        if step.startswith(UNDONE):  # The pods that it had helped are to wait again.
            bound = {meta.name(pod) for pod in bench.all("Pod") if "nodeName" in pod["spec"]}
            for name in sorted(bound & pods.keys()):
                bench.delete(f"Pod/{name}")
                bench.create(pods[name])


@pytest.mark.ci
@on_bench("scheduler")
def test_the_cache_follows_the_life_of_a_pod(bench):
    bench.create(*NODES, RESIDENT)
    changes = [
        *CHANGES,
        become("resident", "ready", "exit:0"),
        remove("Pod/resident", grace=30),
        relabel("Namespace/default", team="one"),
        add(a.pod("foreign", schedulerName="other", nodeName="node-a")),
        add(a.pod("homeless", nodeName="node-d")),
        add(a.pod("huge", requests={"cpu": "99"})),
    ]
    for step in walk(bench, changes):
        compare(bench, step)
