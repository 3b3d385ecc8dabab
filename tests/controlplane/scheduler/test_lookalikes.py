"""Pods, nodes and rejections that look alike to a careless scheduler."""

from dataclasses import replace
from random import Random

import pytest

from podling.controlplane.scheduler.batch import Batch
from podling.controlplane.scheduler.decide import Placement, decide
from podling.controlplane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.controlplane.scheduler.preemption import Preemption, preempt
from podling.controlplane.scheduler.profiles import Listers, default_profile
from podling.controlplane.scheduler.snapshot import Cluster, Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, mounts, points, reader
from tests.manifests import an_owner
from tests.twin import objects as a

WHOLE = {"requests": {"cpu": "4"}}
WEB = {"labels": a.WEB}
ABROAD = {"namespace": "shop"}
APART = {"affinity": a.required("podAntiAffinity", [a.beside()])}
EVEN = WEB | {"topologySpreadConstraints": a.spread(a.HOST, minDomains=2)}
DISK = {"volumes": [{"name": "disk", "iscsi": {"iqn": "one"}}]}
ALONE = {"volumes": mounts("alone")}
STORAGE = reader(
    *(a.meta(a.claim(name), namespace="default") for name in "xy"),
    *(
        a.meta(a.claim("alone", accessModes=["ReadWriteOncePod"], storageClassName=""), namespace=n)
        for n in ("default", "shop")
    ),
    a.meta(a.claim("far", volumeName="$NS-far"), namespace="default"),
    a.meta(a.volume("far"), labels={a.ZONE: "far"}),
    a.storage_class("d"),
    a.thing("CSINode", "n1", spec={"drivers": [{"name": "d", "allocatable": {"count": 1}}]}),
)
PROFILE = default_profile(Listers(storage=STORAGE))


def fits(pod, *running):
    verdict = decide(pod, Snapshot.of([a_node(running=running)]), PROFILE, Random(0))
    return isinstance(verdict, Placement)


@pytest.mark.parametrize(
    ("own", "other"),
    [
        ({"host_port": 80}, {"host_port": 80}),
        (DISK, DISK),
        (APART, WEB),
        (WEB, APART),
        (EVEN, WEB),
        ({"volumes": mounts("x")}, {"volumes": mounts("y")}),
    ],
)
def test_preemption_removes_the_pod_that_is_in_the_way_and_not_a_lesser_one(own, other):
    obstacle = a_pod("obstacle", priority=1, **other)
    snapshot = Snapshot.of([a_node(running=[a_pod("bystander"), obstacle])])
    assert preempt(a_pod(priority=2, **own), snapshot, PROFILE, ()) == Preemption("n1", (obstacle,))


@pytest.mark.parametrize(
    ("own", "node", "profile"),
    [
        ({"nodeSelector": {"disk": "ssd"}}, {}, PROFILE),
        ({}, {"taints": [a.taint("NoSchedule")]}, PROFILE),
        ({"volumes": mounts("far")}, {"labels": {a.ZONE: "near"}}, PROFILE),
        ({}, {}, a_profile(PodVolumes(bound=(a.volume("v", on="other"),)))),
    ],
)
def test_preemption_is_not_tried_where_the_node_itself_is_wrong(own, node, profile):
    snapshot = Snapshot.of([a_node(running=[a_pod("low")], **node)])
    found = preempt(a_pod(priority=1, **own), snapshot, profile, ())
    assert found == "0/1 nodes are available: 1 Preemption is not helpful for scheduling."


@pytest.mark.parametrize(
    ("own", "other"), [(APART, WEB), (WEB, APART), (EVEN, WEB), (ALONE, ALONE)]
)
def test_rules_and_claims_reach_as_far_as_the_namespace_of_their_pod(own, other):
    assert fits(a_pod(**own, **ABROAD), a_pod("other", **other))
    assert not fits(a_pod(**own, **ABROAD), a_pod("other", **other, **ABROAD))


@pytest.mark.parametrize("fields", [WHOLE, {"host_port": 80}, DISK, ALONE, WEB | APART])
def test_a_terminating_pod_keeps_what_it_has(fields):
    assert not fits(a_pod(**fields), a_pod("other", deleting=True, **fields))


def test_neither_limits_nor_the_amounts_assumed_for_scoring_take_room():
    generous = {"resources": {"requests": {"cpu": "4", "memory": "8Gi"}, "limits": {"cpu": "9"}}}
    assert fits(a_pod(container=generous), a_pod("silent"))
    assert fits(a_pod("silent"), a_pod(container=generous))


@pytest.mark.parametrize(
    ("resource", "requests"),
    [
        ("cpu", {"memory": "0"}),
        ("memory", {"cpu": "0"}),
        ("x", {"cpu": "0", "memory": "0", "x": "1"}),
    ],
)
def test_nodes_that_differ_in_the_use_of_one_resource_score_differently(resource, requests):
    idle = a_pod("idle", requests={"cpu": "0", "memory": "0", "x": "0"})
    busy = a_node("busy", [idle, a_pod("other", requests=requests)], extended={"x": "4"})
    free = a_node("free", [idle], extended={"x": "4"})
    plugin = NodeResourcesFit(resources=[(resource, 1)])
    of_busy, of_free = points(plugin, a_pod(requests={"x": "1"}), busy, free)
    assert of_busy < of_free


def test_the_replicas_of_two_owners_with_one_name_are_not_spread_together():
    owner = an_owner("ReplicaSet")
    assert a_pod(owner=owner).group != a_pod(owner=a.meta(owner, uid="another")).group


@pytest.mark.parametrize(
    ("refused", "difference"),
    [
        ({"tolerations": []}, {"tolerations": [{"operator": "Exists"}]}),
        ({"host_port": 80}, {"host_port": 81}),
        ({"nodeSelector": {a.HOST: "n2"}}, {"nodeSelector": {a.HOST: "n1"}}),
        ({"requests": {"x": "1"}}, {"requests": {}}),
        (DISK, {"volumes": []}),
        (APART, {"affinity": {}}),
        (APART, ABROAD),
        (EVEN, {"labels": {}}),
        (EVEN, {"topologySpreadConstraints": []}),
    ],
)
def test_a_refusal_is_not_repeated_for_a_pod_that_differs_in_one_field(refused, difference):
    cluster = Cluster()
    cluster.set_node(a_node(taints=[a.taint("NoSchedule")]).facts)
    cluster.set_pod(a_pod("there", nodeName="n1", host_port=80, **WEB, **DISK))
    batch = Batch(cluster, Random(0))
    fields = {"tolerations": [a.taint("NoSchedule")]} | refused
    assert not isinstance(batch.decide(a_pod(**fields), PROFILE), Placement)
    assert batch.decide(a_pod("q", **fields | difference), PROFILE) == Placement("n1", 1)


def test_a_running_pod_that_is_resized_is_counted_anew():
    cluster = Cluster()
    cluster.set_node(a_node().facts)
    batch = Batch(cluster, Random(0))
    for cpu, has_room in (("4", False), ("3", True), ("4", False)):
        cluster.set_pod(a_pod("there", nodeName="n1", requests={"cpu": cpu}))
        verdict = batch.decide(a_pod(requests={"cpu": "1"}), PROFILE)
        assert isinstance(verdict, Placement) is has_room


def test_the_pods_of_a_node_move_to_another_zone_with_it():
    cluster = Cluster()
    cluster.set_node(a_node("n2", labels={"zone": "a"}).facts)
    cluster.set_pod(a_pod("there", nodeName="n1", **WEB))
    pod = a_pod(affinity=a.required("podAntiAffinity", [a.beside("zone")]))
    for zone, is_apart in (("a", False), ("b", True), ("a", False)):
        cluster.set_node(replace(a_node().facts, labels={"zone": zone}))
        verdict = decide(pod, cluster.snapshot(), PROFILE, Random(0))
        assert (verdict == Placement("n2", 1)) is is_apart
