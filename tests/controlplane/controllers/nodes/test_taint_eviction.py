"""When and how pods leave a tainted node."""

import pytest

from podling.controlplane.controllers.fencing import Liveness
from podling.controlplane.controllers.nodes.taint_eviction import Eviction, plan_eviction
from podling.controlplane.controllers.nodes.taints import eviction_time
from podling.kube.objects import meta
from podling.kube.objects.node_selection import tolerations
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import Bench, on_bench
from tests.controlplane.controllers.objects import node, pod
from tests.twin import objects as a

LOST = a.taint("NoExecute", "node.kubernetes.io/unreachable")
OFF = a.taint("NoSchedule", "node.kubernetes.io/out-of-service")
MILD = a.taint("NoExecute")
ONCE = {"volumes": a.uses()}
GOING = {"deleting": True}


def disrupted(reason):
    return GOING | {"status": {"conditions": [{"type": "DisruptionTarget", "reason": reason}]}}


@pytest.mark.parametrize(
    ("taints", "fields", "eviction"),
    [
        ([OFF], {}, None),
        ([OFF], GOING, Eviction(0, force=True)),
        ([OFF, LOST], GOING | ONCE, Eviction(0, force=True)),
        ([MILD, LOST], {}, Eviction(0, force=True)),
        ([LOST], ONCE, Eviction(0, force=False)),
        ([LOST], GOING, Eviction(0, force=True)),
        ([LOST], GOING | ONCE, Eviction(0, force=True, needs_proof=True)),
        ([MILD], GOING | ONCE, Eviction(0, force=False)),
        ([MILD], disrupted("DeletionByTaintManager"), None),
        ([MILD], disrupted("EvictionByEvictionAPI"), Eviction(0, force=False)),
    ],
)
def test_when_a_pod_is_removed_without_its_kubelet(taints, fields, eviction):
    assert plan_eviction(pod(**fields), node(ready="Unknown", taints=taints), 100, 90) == eviction


@pytest.mark.parametrize(
    ("added", "arrived", "seconds", "due"),
    [
        (None, 0, [30], 130),
        (None, 0, [-5], 100),
        (50, 0, [30], 80),
        (50, 0, [], 100),
        (50, 50, [1], 51),
        (50, 51, [1], 56),
        (50, 60, [], 65),
        (50, 0, [30, 1], 80),
        (500, 0, [30], 130),
        (50, 500, [30], 130),
        (50, 0, [None], 1099),
    ],
)
def test_the_first_toleration_to_run_out_decides(added, arrived, seconds, due):
    taint = MILD | ({"timeAdded": format_time(added)} if added else {})
    listed = [
        *(MILD | {"tolerationSeconds": each} for each in seconds),
        LOST | {"tolerationSeconds": 999},
    ]
    assert eviction_time(tolerations({"tolerations": listed}), [taint, LOST], 100, arrived) == due


@on_bench("taint-eviction")
def test_an_eviction_is_cancelled_by_a_toleration_and_hastened_by_the_clock(bench):
    brief = [MILD | {"tolerationSeconds": 100}]
    bench.create(
        a.node("a", taints=[MILD | {"timeAdded": format_time(bench.clock() + 1)}]),
        *(a.pod(name, nodeName="node-a", tolerations=brief) for name in "pq"),
    )
    assert bench.timers == [(100, "EXACT")] * 2
    bench.change("Pod/q", tolerations=[MILD, *bench.get("Pod/q")["spec"]["tolerations"]])
    assert bench.told == ["Normal TaintManagerEviction: Cancelling deletion of Pod default/q"]
    assert not bench.remembers("default/q")
    bench.jump(100)
    assert bench.writes[:2] == ["PATCH pods/p/status", "DELETE pods/p"]
    bench.delete("Pod/p")
    assert not bench.told
    bench.delete("Node")
    assert not bench.remembers("node-a")
    assert not bench.remembers("default/p")


@on_bench("taint-eviction")
def test_a_pod_that_was_already_stopping_is_marked_too(bench):
    bench.create(a.node("a"), a.pod(nodeName="node-a"))
    bench.delete("Pod", grace=30)
    bench.change("Node", taints=[MILD])
    assert bench.told == ["Normal TaintManagerEviction: Marking for deletion Pod default/p"]


@on_bench("taint-eviction", remove_lost_pods=False)
def test_lost_pods_can_be_kept_until_their_node_is_out_of_service(bench):
    bench.create(
        a.node("a", taints=[LOST]) | {"status": node(ready="Unknown")["status"]},
        a.pod(nodeName="node-a"),
    )
    bench.skip(300)
    assert meta.is_deleting(bench.get("Pod"))
    bench.change("Node", taints=[OFF])
    assert (bench.writes, bench.told) == (["DELETE pods/p"], [])


def test_a_lost_node_is_checked_once_for_all_of_its_pods():
    checks = []

    async def liveness(name):
        checks.append(name)
        return Liveness.MAY_RUN

    with Bench("taint-eviction", liveness=liveness).running() as bench:
        bench.create(
            a.node("a", taints=[LOST]) | {"status": node(ready="Unknown")["status"]},
            *(a.pod(name, nodeName="node-a", **ONCE) for name in "pq"),
            a.pod("free", nodeName="node-a"),
        )
        bench.delete("Pod/free", grace=999)
        bench.delete("Pod/free", grace=3)
        bench.rests_for(2)  # The shorter period counts from the first deletion.
        bench.create(
            a.pod("free", nodeName="node-a", tolerations=[LOST | {"tolerationSeconds": 0}])
        )
        assert bench.events == {
            "Normal TaintManagerEviction": "Marking for deletion Pod default/free"
        }
        bench.skip(300)
        assert bench.timers == [(2, "REPEATING")] * 2
        bench.wait(4)
        assert checks == ["node-a"] * 3
        bench.delete("Pod/p")
        bench.delete("Node")
        bench.wait(2)
        assert not bench.remembers("default/")
        assert not bench.remembers("node-a")
