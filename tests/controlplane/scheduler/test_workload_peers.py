"""Default spreading counts the pods that a workload selects."""

import pytest

from podling.controlplane.scheduler.pod_info import pod_info
from podling.controlplane.scheduler.snapshot import Cluster
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

OWNED = {"ownerReferences": [a.owner("ReplicaSet/web", "apps/v1", controller=True)]}
EXPRESSION = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}


def prefer_node_a(bench):
    big = a.pod("big", labels={}, requests={"cpu": "1"}, nodeName="node-b")
    bench.create(*a.nodes("ab"), big)


@pytest.mark.parametrize("selector", [{"matchLabels": a.WEB}, EXPRESSION])
@on_bench("scheduler")
def test_a_replica_avoids_a_foreign_pod_that_its_owner_selects(bench, selector):
    prefer_node_a(bench)
    workload = a.replica_set(1)
    workload["spec"]["selector"] = selector
    bench.create(workload, a.pod("foreign", nodeName="node-a"))
    bench.create(a.meta(a.pod("new"), **OWNED))
    assert bench.get("Pod/new")["spec"]["nodeName"] == "node-b"


@pytest.mark.parametrize("selector", [a.WEB, {"role": "main"}])
@on_bench("scheduler")
def test_replicas_are_spread_even_if_one_has_its_own_service(bench, selector):
    prefer_node_a(bench)
    bench.create(a.replica_set(2), a.service(selector=selector))
    bench.create(a.meta(a.pod("old", nodeName="node-a"), **OWNED))
    bench.create(a.meta(a.pod("new", labels=a.WEB | {"role": "main"}), **OWNED))
    assert bench.get("Pod/new")["spec"]["nodeName"] == "node-b"


def test_the_quick_count_of_replicas_is_used_while_no_other_pod_has_their_labels():
    def placed(name, **metadata):
        pod = a.meta(a.pod(name, nodeName="node-a"), namespace="default", uid=name, **metadata)
        return pod_info(pod, {})

    cluster = Cluster()
    cluster.set_pod(replica := placed("own", **OWNED))
    cluster.set_pod(placed("foreign"))
    assert not cluster.selects_just_group(replica, a.WEB)
    cluster.remove_pod("default/foreign")
    assert cluster.selects_just_group(replica, a.WEB)
