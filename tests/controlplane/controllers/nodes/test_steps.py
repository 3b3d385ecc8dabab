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
        assert eviction["deleteOptions"] == {"preconditions": {"uid": meta.uid(bench.get("Pod"))}}
        assert taints(bench) == [own, draining]
        bench.create(a.pod("bare", nodeName="node-a"))
        bench.delete("Pod/p")
        assert taints(bench) == [own]
        bench.become("exit:0", "bare")
        bench.wait(16)
        assert list(cloud.running) == bench.names("Node") == ["node-b"]
