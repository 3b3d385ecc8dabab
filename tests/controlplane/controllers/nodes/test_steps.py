"""What the controllers of nodes write and report, and when."""

import pytest

from podling.controlplane.controllers.fencing import Liveness
from podling.controlplane.controllers.nodes.node_autoscaler import NodeAutoscalerConfig
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_micro_time, format_time
from tests import manifests
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

NODE = "Node/node-a"
PREFIX = "node.kubernetes.io/"


def taints(bench, target=NODE):
    listed = bench.get(target)["spec"].get("taints", ())
    return [f"{each['key'].removeprefix(PREFIX)}:{each['effect']}" for each in listed]


def lease(letter, seconds=None):
    made = a.thing("Lease", f"node-{letter}", spec={"leaseDurationSeconds": seconds})
    return a.meta(made, namespace="kube-node-lease")


@on_bench("nodelifecycle")
def test_a_node_is_silent_fifty_seconds_after_any_sign_of_life(bench):
    ready = {"type": "Ready", "status": "True"}
    bench.create(
        *a.nodes("ab"), lease("a"), lease("b", 3000), *(a.pod(n, nodeName="node-a") for n in "opq")
    )
    bench.become("ready", "p")
    bench.become("ready", "q")
    bench.wait(20)
    bench.change("Lease/node-a", renewTime=format_micro_time(1))
    bench.create(a.thing("Lease", "node-a", spec={"renewTime": format_micro_time(2)}))
    with bench.refusing("PATCH pods/p/*", 404):
        bench.rests_for(49)
    assert (*bench.events, *bench.sources) == (
        "Normal NodeNotReady",
        "Warning NodeNotReady",
        "node-controller",
    )
    assert taints(bench) == ["unreachable:NoSchedule", "unreachable:NoExecute"]
    never = {
        f"{each}Pressure": "Unknown NodeStatusNeverUpdated" for each in ("Memory", "Disk", "PID")
    }
    assert bench.conditions(NODE) == {"Ready": "Unknown NodeStatusUnknown", **never}
    assert bench.conditions("Pod/q") == {
        "Initialized": "True",
        "Ready": "False",
        "ContainersReady": "True",
    }
    assert bench.sent("PATCH pods/q/*")[0]["metadata"] == {"uid": meta.uid(bench.get("Pod/q"))}
    assert not bench.conditions("Pod/o")
    bench.report(NODE, conditions=[ready])
    assert not taints(bench)
    bench.wait(20)
    bench.report(NODE, conditions=[ready | {"lastHeartbeatTime": format_time(1)}])
    bench.rests_for(50)
    bench.delete(NODE)
    bench.create(a.node("a"))
    assert not taints(bench)
    with bench.lagging("Lease"):
        bench.change("Lease/node-a", renewTime=format_micro_time(3))
        bench.wait(60)
        assert not bench.writes


@on_bench("nodelifecycle")
def test_a_new_leader_evicts_nothing_while_no_node_is_ready(bench):
    bench.create(*a.nodes("abc"))
    for letter in "abc":
        bench.report(f"Node/node-{letter}", conditions=[{"type": "Ready", "status": "False"}])
    assert taints(bench) == ["not-ready:NoSchedule"]
    assert bench.from_scratch()[0] == []
    bench.delete("Node/node-c")
    holding = "Ready", "MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"
    bench.report("Node/node-b", conditions=[{"type": each, "status": "True"} for each in holding])
    assert "not-ready:NoExecute" in taints(bench)
    keys = "memory-pressure", "disk-pressure", "pid-pressure", "network-unavailable"
    assert taints(bench, "Node/node-b") == [f"{key}:NoSchedule" for key in keys]


@on_bench("taint-eviction")
def test_a_toleration_runs_anew_for_each_taint_and_each_pod(bench):
    pod = a.pod(nodeName="node-a", tolerations=[a.taint("NoExecute", tolerationSeconds=9)])
    cancelled = {"Normal TaintManagerEviction": "Cancelling deletion of Pod default/p"}
    bench.create(a.node("a", taints=[a.taint("NoExecute")]), pod)
    bench.change(NODE, taints=None)
    assert (bench.events, bench.sources) == (cancelled, {"taint-eviction-controller"})
    bench.change(NODE, taints=[a.taint("NoExecute")])
    bench.wait(8)
    assert not bench.writes
    bench.wait(1)
    assert {each["message"] for each in bench.link.events} == {"Marking for deletion Pod default/p"}
    assert bench.conditions("Pod") == {"DisruptionTarget": "True DeletionByTaintManager"}
    same = {"uid": meta.uid(bench.get("Pod"))}
    assert (
        bench.sent("DELETE *")[0]["preconditions"] == bench.sent("PATCH *")[0]["metadata"] == same
    )
    bench.delete("Pod")
    bench.create(pod)
    bench.delete("Pod")
    assert bench.events == cancelled
    bench.create(pod)
    bench.wait(7)
    assert not bench.writes
    bench.delete(NODE)
    assert not bench.events
    bench.wait(9)
    assert not bench.writes


@pytest.mark.parametrize("controller", ["taint-eviction", "podgc"])
def test_a_pod_with_a_claim_outlasts_its_node_until_that_is_known_to_be_dead(controller):
    answers = [Liveness.MAY_RUN]

    async def liveness(_):
        return answers[-1]

    with Bench(controller, liveness=liveness).running() as bench:
        once = a.pod("once", nodeName="node-a", volumes=a.uses(), terminationGracePeriodSeconds=0)
        held = a.pod("held", nodeName="node-a", metadata={"finalizers": a.HOLD})
        bench.create(a.node("a"), once, held, a.pod(nodeName="node-a"))
        bench.report(NODE, nodeInfo={"containerRuntimeVersion": "podling://1"})
        if controller == "podgc":
            bench.delete(NODE)
            bench.create(a.node("a"))
            bench.delete(NODE)
            bench.rests_for(40)
        else:
            bench.change(NODE, taints=[a.taint("NoExecute", f"{PREFIX}unreachable")])
            bench.rests_for(300)
            assert "Warning WaitingForNode" in bench.events
        assert bench.names("Pod") == ["once", "held"]
        assert bench.get("Pod/once")["metadata"]["deletionGracePeriodSeconds"] == 1
        assert bench.status("Pod/held")["phase"] == "Failed"
        bench.patch("Pod/held", metadata={"finalizers": None})
        bench.wait(5)
        assert (bench.writes, bench.events) == ([], {})
        answers.append(Liveness.DEAD)
        bench.wait(2)
        assert (bench.writes, bench.events, bench.all("Pod")) == (["DELETE pods/once"], {}, [])


class Cloud:
    """Instances that never register by themselves."""

    name = "cloud"

    def __init__(self, **autoscaled):
        self.running = {f"node-{letter}": each for letter, each in autoscaled.items()}

    async def instances(self):
        return dict(self.running)

    async def create_instance(self):
        self.running[f"node-{'abcdef'[len(self.running)]}"] = True

    async def delete_instance(self, name):
        del self.running[name]


def test_a_node_goes_with_its_instance_once_it_is_not_ready():
    with Bench("cloud-node", cloud := Cloud(a=False, b=False)).running() as bench:
        bench.create(*a.nodes("abc"))
        identities = [each["spec"].get("providerID") for each in bench.all("Node")]
        assert identities == ["cloud://node-a", "cloud://node-b", None]
        for letter in "ca":
            bench.report(f"Node/node-{letter}", conditions=[{"type": "Ready", "status": "Unknown"}])
        assert bench.timers == [(5, "REPEATING")]
        cloud.running.clear()
        bench.rests_for(5)
        assert (bench.writes, *bench.events) == (["DELETE nodes/node-a"], "Normal DeletingNode")
        assert "uid" in bench.sent("DELETE *")[0]["preconditions"]


def test_nodes_are_added_one_at_a_time_up_to_the_maximum():
    config = NodeAutoscalerConfig(3, max_node_provision_time=10)
    with Bench("scheduler", cloud := Cloud(a=False), node_autoscaler=config).running() as bench:
        bench.create(a.node("a"), *(a.pod(name, requests={"cpu": "3"}) for name in "pqrs"))
        assert bench.events["Normal TriggeredScaleUp"] == "pod triggered scale-up: 1->2 (max: 3)"
        bench.wait(9)
        assert (len(cloud.running), bench.events) == (2, {})
        bench.wait(4)
        assert "Warning ScaleUpTimedOut" in bench.events
        bench.create(a.node("b", taints=[a.taint("NoSchedule", f"{PREFIX}not-ready")]))
        bench.wait(3)
        assert len(cloud.running) == 2
        bench.change("Node/node-b", taints=None)
        bench.wait(2)
        bench.create(a.node("c"))
        bench.wait(20)
        assert len(cloud.running) == 3


def test_an_unneeded_node_is_drained_and_removed():
    config = NodeAutoscalerConfig(2, scale_down_unneeded_time=10)
    own, draining = "dedicated:PreferNoSchedule", "ToBeDeletedByClusterAutoscaler:NoSchedule"
    with Bench("", cloud := Cloud(a=True, b=False), node_autoscaler=config).running() as bench:
        movable = a.pod(nodeName="node-a", owner=manifests.an_owner("ReplicaSet"))
        stays = a.pod("stays", nodeName="node-b")
        bench.create(a.node("a", taints=[a.taint("PreferNoSchedule")]), a.node("b"), movable, stays)
        bench.wait(9)
        assert not bench.writes
        bench.wait(7)
        assert [each["reason"] for each in bench.link.events] == ["ScaleDown"] * 2
        [eviction] = bench.sent("POST pods/p/eviction")
        options = {"preconditions": {"uid": meta.uid(bench.get("Pod"))}}
        assert eviction == a.thing("Eviction", "p", apiVersion="policy/v1", deleteOptions=options)
        assert taints(bench) == [own, draining]
        bench.create(a.pod("bare", nodeName="node-a"))
        bench.delete("Pod/p")
        assert taints(bench) == [own]
        bench.become("exit:0", "bare")
        bench.wait(16)
        assert list(cloud.running) == bench.names("Node") == ["node-b"]


def test_a_node_of_another_provider_and_one_that_is_being_deleted_are_left_alone():
    with Bench("cloud-node", Cloud(a=False)).running() as bench:
        held = a.meta(a.node("b", providerID="cloud://node-b"), finalizers=a.HOLD)
        bench.create(a.node("a", providerID="other://a"), held | {"status": {}})
        assert bench.asked == ["DELETE nodes/node-b"]


def refuse(bench, name="waits", cpu="3"):
    """Create a pod for which the scheduler finds no node."""
    bench.create(a.pod(name, requests={"cpu": cpu}))
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    bench.report(f"Pod/{name}", conditions=[refused])


def remove_volume(bench):
    bench.patch("PersistentVolume", metadata={"finalizers": None})
    bench.delete("PersistentVolume")


FULL = a.pod("full", nodeName="node-a", requests={"cpu": "3"})


def test_an_instance_is_replaced_if_it_does_not_register_in_time():
    config = NodeAutoscalerConfig(9, max_node_provision_time=5)
    with Bench("", cloud := Cloud(a=False), node_autoscaler=config).running() as bench:
        bench.create(a.node("a"), FULL)
        refuse(bench, "huge", "5")
        bench.report(NODE, conditions=None)
        refuse(bench)
        assert bench.told == bench.timers == []
        bench.stop()
        bench.report(NODE, conditions=[{"type": "Ready", "status": "True"}])
        bench.start()
        for _ in range(2):
            assert len(cloud.running) == 2
            bench.wait(7)
            assert not bench.told
            bench.wait(1)
            assert (
                bench.told[0]
                == "Warning ScaleUpTimedOut: node node-b failed to register within 5s; "
                "deleting its instance"
            )


def test_a_late_instance_stays_if_it_has_registered_or_holds_a_volume():
    config = NodeAutoscalerConfig(9, max_node_provision_time=9)
    with Bench(
        "", cloud := Cloud(a=False, b=True, c=True), node_autoscaler=config
    ).running() as bench:
        starting = a.node("b") | {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
        bench.create(
            a.node("a"), starting, FULL, a.volume("here", on="node-c"), a.volume("anywhere")
        )
        bench.wait(10)
        assert len(cloud.running) == 3
        remove_volume(bench)
        bench.wait(2)
        assert list(cloud.running) == ["node-a", "node-b"]
        bench.restart()
        refuse(bench)
        bench.wait(6)
        assert not bench.told
        bench.wait(2)
        assert list(bench.events) == ["Normal TriggeredScaleUp"]


def test_a_drain_is_cancelled_for_a_pod_that_needs_the_node():
    config = NodeAutoscalerConfig(9, scale_down_unneeded_time=0)
    with Bench(
        "", cloud := Cloud(a=False, b=True, c=True), node_autoscaler=config
    ).running() as bench:
        bench.stop()
        owner = manifests.an_owner("ReplicaSet")
        bench.create(
            *a.nodes("abc"),
            FULL,
            a.pod("busy", nodeName="node-c", requests={"cpu": "3"}),
            *(a.pod(name, nodeName="node-b", owner=owner) for name in "pq"),
        )
        bench.start()
        assert bench.told == ["Normal ScaleDown: marked the node as toBeDeleted/unschedulable"]
        with bench.refusing("POST pods/p/eviction", 404):
            bench.rests_for(2)
            assert bench.told == ["Normal ScaleDown: deleting pod for node scale down"]
            refuse(bench)
        assert (taints(bench, "Node/node-b"), len(cloud.running)) == ([], 3)


def test_a_node_stays_for_its_volume_and_for_a_pod_that_fits_nowhere_else():
    config = NodeAutoscalerConfig(9, scale_down_unneeded_time=0)
    with Bench("", cloud := Cloud(a=True, b=True), node_autoscaler=config).running() as bench:
        tied = a.pod(
            nodeName="node-b",
            nodeSelector={a.HOST: "node-b"},
            owner=manifests.an_owner("ReplicaSet"),
        )
        bench.create(a.volume("v", on="node-a"), tied, *a.nodes("ab"))
        bench.wait(4)
        assert not bench.asked
        with bench.lagging("Pod"):
            bench.create(a.pod("unseen", nodeName="node-a"))
            remove_volume(bench)
            bench.wait(6)
            assert len(cloud.running) == 2
            bench.delete("Pod/unseen")
            bench.wait(2)
            assert list(cloud.running) == bench.names("Node") == ["node-b"]


def test_an_instance_that_the_autoscaler_did_not_add_is_never_removed():
    config = NodeAutoscalerConfig(9, scale_down_unneeded_time=0, max_node_provision_time=5)
    with Bench(
        "", cloud := Cloud(a=False, b=True, c=False), node_autoscaler=config
    ).running() as bench:
        bench.create(*a.nodes("ab"))
        bench.wait(20)
        assert (list(cloud.running), bench.names("Node")) == (["node-a", "node-c"], ["node-a"])


def test_a_drain_needs_a_ready_target_and_goes_on_past_a_pod_that_its_budget_protects():
    config = NodeAutoscalerConfig(9, scale_down_unneeded_time=0)
    with Bench("", cloud := Cloud(a=False, b=True), node_autoscaler=config).running() as bench:
        owned = {"owner": manifests.an_owner("ReplicaSet"), "namespace": "kube-public"}
        pods = (a.pod(name, nodeName="node-b", **owned) for name in "pq")
        bench.create(*pods, *a.nodes("ab"))
        bench.report(NODE, conditions=[{"type": "Ready", "status": "Unknown"}])
        bench.wait(4)
        assert taints(bench, "Node/node-b") == bench.sent("POST *") == []
        bench.link.answers["POST */p/eviction"] = (
            429,
            {"kind": "Status", "code": 429, "reason": "TooManyRequests"},
        )
        bench.report(NODE, conditions=[{"type": "Ready", "status": "True"}])
        bench.wait(6)
        assert list(map(meta.is_deleting, bench.all("Pod"))) == [False, True]
        assert len(cloud.running) == 2


def test_an_advance_of_the_clock_costs_neither_an_idle_nor_a_starting_instance():
    cloud = Cloud(a=False, b=True, c=True)
    with Bench("", cloud, node_autoscaler=NodeAutoscalerConfig(9)).running() as bench:
        bench.create(*a.nodes("ab"))
        bench.wait(2)
        bench.skip(86_400)
        bench.wait(120)
        assert (len(cloud.running), bench.writes) == (3, [])
