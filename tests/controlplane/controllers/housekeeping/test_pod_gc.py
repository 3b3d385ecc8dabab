"""Which pods are collected, and when."""

import pytest

from podling.controlplane.controllers.fencing import Liveness
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

HELD = {"finalizers": a.HOLD}


@pytest.mark.parametrize(("threshold", "left"), [(0, "edcba"), (1, "da"), (3, "edca")])
def test_evicted_pods_go_first_and_then_the_oldest_that_have_ended(threshold, left):
    with Bench("podgc", terminated_pod_gc_threshold=threshold).running() as bench:
        for name in "edcba":
            bench.create(a.pod(name))
        with bench.lagging("Pod"):
            for name in "eca":
                bench.report(f"Pod/{name}", phase="Succeeded")
            bench.report("Pod/b", phase="Failed", reason="Evicted")
        assert bench.names("Pod") == list(left)


@on_bench("podgc", missing_node_quarantine=10)
def test_only_the_pods_of_the_control_plane_need_no_node(bench):
    mirror = {"annotations": {"kubernetes.io/config.mirror": "x"}}
    tier = {"labels": {"tier": "control-plane"}}
    pods = {"etcd": mirror | tier, "static": mirror, "labeled": tier}
    bench.create(*(a.pod(name, nodeName="vanished", **fields) for name, fields in pods.items()))
    bench.rests_for(10)
    assert bench.names("Pod") == ["etcd"]
    assert [each["status"]["phase"] for each in bench.sent("PATCH *")] == ["Failed"] * 2
    bench.wait(10)
    assert not bench.asked
    assert not bench.remembers("vanished")


@on_bench("podgc", missing_node_quarantine=10)
def test_the_quarantine_begins_anew_when_a_node_goes_again(bench):
    bench.create(a.node("a"))
    bench.create(a.pod(nodeName="node-a"))
    assert not bench.timers
    bench.delete("Node")
    bench.create(a.node("a"))
    bench.wait(10)
    assert not bench.asked
    bench.delete("Node")
    bench.create(a.node("a"))
    bench.delete("Node")
    bench.rests_for(10)


@on_bench("podgc", pod_gc_period=7)
def test_deleted_pods_without_a_node_fail_after_the_period(bench):
    bench.create(a.pod("free"), *(a.pod(name, metadata=HELD) for name in "pqr"))
    bench.delete("Pod/free")
    assert not bench.timers
    bench.delete("Pod/p")
    bench.delete("Pod/q")
    bench.rests_for(6)
    assert bench.writes == ["PATCH pods/p/status", "PATCH pods/q/status"]


async def may_run(_):
    return Liveness.MAY_RUN


@on_bench("podgc", missing_node_quarantine=10, liveness=may_run)
def test_a_node_that_may_run_is_polled_only_for_pods_that_must_run_once(bench):
    bench.create(a.pod(nodeName="gone"))
    bench.delete("Pod", grace=30)
    bench.rests_for(9)
    assert not bench.all("Pod")
    assert (2, "REPEATING") not in bench.timers
    bench.create(a.pod(nodeName="gone", volumes=a.uses()))
    bench.wait(11)
    assert bench.timers == [(2, "REPEATING")]
