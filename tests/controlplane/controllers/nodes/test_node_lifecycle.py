import pytest

from podling.controlplane.controllers.nodes.node_lifecycle import NodePlan, plan_metadata, plan_node
from podling.kube.objects import meta
from podling.kube.objects.node_selection import taints_of
from podling.kube.objects.timestamps import format_micro_time, format_time
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.nodes.leases import lease
from tests.twin import objects as a


@pytest.mark.parametrize(
    ("most", "ttls"), [(100, "0 15"), (500, "15 30"), (1000, "30 60"), (2000, "60 300")]
)
def test_the_ttl_grows_with_the_cluster(most: int, ttls: str) -> None:
    node = {"metadata": {"labels": {"kubernetes.io/arch": "arm64"}}}
    for count, ttl in enumerate(ttls.split(), most):
        planned = plan_metadata(node, count)
        assert planned["annotations"] == {"node.alpha.kubernetes.io/ttl": ttl}
        assert planned["labels"]["beta.kubernetes.io/arch"] == "arm64"


READY = [{"type": "Ready", "status": "True"}]
NOT_READY = [{"type": "Ready", "status": "False"}]


def evicting(bench):
    return [meta.name(node) for node in bench.all("Node") if taints_of(node, "NoExecute")]


def test_a_node_that_never_reported_was_last_heard_of_at_its_creation():
    node = {"metadata": {"creationTimestamp": format_time(1)}}
    plan = plan_node(node, silent=True, evict=False, now=9)
    unknown = {
        "status": "Unknown",
        "reason": "NodeStatusNeverUpdated",
        "message": "Kubelet never posted node status.",
        "lastHeartbeatTime": format_time(1),
        "lastTransitionTime": format_time(9),
    }
    types = "Ready", "MemoryPressure", "DiskPressure", "PIDPressure"
    assert plan.conditions == [unknown | {"type": each} for each in types]
    assert plan.taints == [
        {
            "key": "node.kubernetes.io/unreachable",
            "effect": "NoSchedule",
            "timeAdded": format_time(9),
        }
    ]
    node |= {"spec": {"taints": plan.taints}, "status": {"conditions": plan.conditions}}
    assert plan_node(node, silent=True, evict=False, now=20) == NodePlan()


@pytest.mark.parametrize(("duration", "grace"), [(None, 8), (5, 8), (20, 20), (9999, 3600)])
@on_bench("nodelifecycle", node_monitor_grace_period=8, clock_check_period=1e6)
def test_a_long_lease_is_given_its_time_up_to_an_hour_of_real_time(bench, duration, grace):
    bench.create(lease(leaseDurationSeconds=duration), a.node("a"))
    bench.skip(9999)
    assert bench.asked == bench.timers == []
    bench.wait(grace - 2)
    assert not bench.asked
    bench.wait(1 + grace // 4)  # A node is looked at no more than four times in that period.
    assert bench.conditions("Node")["Ready"] == "Unknown NodeStatusUnknown"
    bench.wait(grace)
    assert bench.asked == ["GET namespaces/kube-node-lease/leases/node-a"] * 4
    bench.delete("Lease/node-a")
    bench.delete("Node")
    assert not bench.remembers("node-a")


@on_bench("nodelifecycle", node_monitor_grace_period=20)
def test_a_node_without_a_lease_falls_silent_each_time_that_it_stops_reporting(bench):
    bench.create(a.node("a", providerID="x://a"), a.pod(nodeName="node-a"))
    bench.become("ready")
    bench.patch("Node", metadata={"labels": {"kubernetes.io/os": "linux"}})
    assert bench.writes == ["PUT nodes/node-a"]
    bench.rests_for(18)
    assert bench.writes[:3] == [
        "PUT nodes/node-a/status",
        "PUT nodes/node-a",
        "PATCH pods/p/status",
    ]
    assert bench.told == [
        "Normal NodeNotReady: Node node-a status is now: NodeNotReady",
        "Warning NodeNotReady: Node is not ready",
    ]
    assert bench.sent("PATCH pods/*")[0]["status"] == {
        "conditions": [NOT_READY[0] | {"lastTransitionTime": bench.stamp}]
    }
    assert bench.get("Node")["spec"]["providerID"] == "x://a"
    assert bench.status("Node")["capacity"] == a.node("a")["status"]["capacity"]

    bench.report("Node/node-a", conditions=READY)
    with bench.refusing("PUT */status"):
        bench.rests_for(20)
        # A user's edit is no heartbeat, although the node still says that it is ready.
        bench.patch("Node", metadata={"labels": {"more": "x"}})
    bench.wait(9)
    assert bench.conditions("Node")["Ready"] == "Unknown NodeStatusUnknown"


@on_bench("nodelifecycle", node_monitor_grace_period=20)
def test_a_silent_node_counts_as_unhealthy_until_it_renews_its_lease(bench):
    bench.create(*a.nodes("ab"), lease("node-a"), lease("node-b", leaseDurationSeconds=999))
    bench.report("Node/node-b", conditions=NOT_READY)
    assert evicting(bench) == ["node-b"]
    with bench.refusing("PUT nodes/node-a/status"):
        bench.wait(90)
        assert evicting(bench) == []
        bench.change("Lease/node-a", renewTime=format_micro_time(1))
        assert evicting(bench) == ["node-b"]
    bench.change("Lease/node-a", holderIdentity="not a renewal")
    bench.rests_for(19)


@on_bench("nodelifecycle", partitions=True)
def test_evictions_stop_while_most_nodes_are_unhealthy(bench):
    bench.create(*a.nodes("abcd"))
    for letter, count in (("a", 1), ("b", 2), ("c", 0)):
        bench.report(f"Node/node-{letter}", conditions=NOT_READY)
        assert len(evicting(bench)) == count
    bench.report("Node/node-a", conditions=READY)
    assert evicting(bench) == ["node-b", "node-c"]
    bench.restart()
    assert not bench.asked


@on_bench("nodelifecycle", node_monitor_grace_period=20)
def test_a_lease_that_was_never_renewed_is_no_sign_of_life(bench):
    bench.create(a.node("a"))
    bench.wait(9)
    bench.create(lease())
    bench.wait(15)
    assert bench.conditions("Node")["Ready"] == "Unknown NodeStatusUnknown"


@pytest.mark.parametrize(
    ("old", "count", "new"), [("0", 101, "15"), ("15", 90, "15"), ("15", 89, "0"), ("7", 1, "0")]
)
def test_the_ttl_follows_the_size_of_the_cluster_without_flapping(old, count, new):
    key = "node.alpha.kubernetes.io/ttl"
    node = {"metadata": {"annotations": {key: old, "note": "x"}}}
    assert plan_metadata(node, count)["annotations"] == {key: new, "note": "x"}
