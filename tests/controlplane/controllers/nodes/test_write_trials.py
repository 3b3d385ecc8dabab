"""Time in which no Lease could be written does not count against a node."""

import asyncio
import contextlib

import pytest

from podling.kube.objects.timestamps import format_micro_time
from tests.controlplane.bench import Bench
from tests.controlplane.controllers.nodes.leases import lease
from tests.twin import objects as a

GRACE = 12
LOST = a.taint("NoExecute", "node.kubernetes.io/unreachable")


class Store:
    """How the store answers trial writes."""

    def __init__(self):
        self.trials = 0
        self.delay = 0
        self.fault = None

    async def write(self):
        self.trials += 1
        await asyncio.sleep(self.delay)
        while self.fault == "hangs":  # noqa: ASYNC110
            await asyncio.sleep(0.25)
        return self.fault is None

    def fail(self, bench, fault, seconds):
        self.fault = fault
        bench.wait(seconds)
        assert not bench.writes
        self.fault = None


@contextlib.contextmanager
def running(controller):
    store = Store()
    bench = Bench(controller, node_monitor_grace_period=GRACE, trial_write=store.write)
    with bench.running():
        yield bench, store


@contextlib.contextmanager
def just_renewed():
    with running("nodelifecycle") as (bench, store):
        bench.create(a.node("a"), lease())
        yield bench, store


@contextlib.contextmanager
def just_tainted(taint=LOST):
    """A node whose pod tolerates its taint for 20 seconds."""
    with running("taint-eviction") as (bench, store):
        tolerations = [taint | {"tolerationSeconds": 20}]
        bench.create(a.node("a"), a.pod(nodeName="node-a", tolerations=tolerations))
        bench.report("Node/node-a", nodeInfo={"containerRuntimeVersion": "podling://1"})
        bench.change("Node", taints=[taint | {"timeAdded": bench.stamp}])
        yield bench, store


def acts_after_a_grace_period(bench):
    bench.wait(GRACE - 2)
    assert not bench.writes
    bench.wait(4)
    assert bench.writes


def tries_no_more(bench, store):
    store.trials = 0
    bench.wait(2 * GRACE)
    assert not store.trials


def test_nothing_is_tried_for_a_healthy_or_deleted_node_or_a_stray_lease():
    with just_renewed() as (bench, store):
        bench.create(lease("stray"))
        for count in range(5):
            bench.change("Lease/node-a", renewTime=format_micro_time(count))
            bench.wait(2)
        bench.delete("Node")
        bench.wait(GRACE)
        assert not store.trials


def test_the_only_node_is_declared_silent_on_time():
    with just_renewed() as (bench, store):
        bench.rests_for(GRACE)
        tries_no_more(bench, store)


@pytest.mark.parametrize("fault", ["hangs", "refuses"])
@pytest.mark.parametrize("seconds", [8, 14, 45])
def test_a_node_has_a_grace_period_after_an_outage(fault, seconds):
    with just_renewed() as (bench, store):
        store.fail(bench, fault, seconds)
        acts_after_a_grace_period(bench)


def test_a_node_has_two_thirds_of_that_after_an_election():
    with just_renewed() as (bench, store):
        store.fail(bench, "hangs", 5)
        bench.rests_for(9)


def test_a_dead_node_is_found_although_every_write_is_slow():
    with just_renewed() as (bench, store):
        store.delay = GRACE / 3
        bench.wait(2 * GRACE)
        assert not bench.writes
        bench.wait(6 * GRACE)
        assert bench.conditions("Node")["Ready"] == "Unknown NodeStatusUnknown"


def test_a_renewal_that_arrives_during_the_last_check_counts():
    with just_renewed() as (bench, store):
        bench.wait(GRACE - 1)
        store.fail(bench, "hangs", 1)
        store.fault = "hangs"
        bench.change("Lease/node-a", renewTime=format_micro_time(1))
        store.fault = None
        bench.rests_for(GRACE)


def test_a_pod_is_evicted_on_time():
    with just_tainted() as (bench, store):
        bench.rests_for(19)
        tries_no_more(bench, store)


@pytest.mark.parametrize("waited", [1, 14])
def test_an_advance_of_the_clock_evicts_at_once(waited):
    with just_tainted() as (bench, _):
        bench.wait(waited)
        bench.skip(20)
        assert not bench.all("Pod")


@pytest.mark.parametrize("key", ["unreachable", "not-ready"])
@pytest.mark.parametrize(("fault", "seconds"), [("hangs", 17), ("hangs", 40), ("refuses", 25)])
def test_an_eviction_waits_for_a_grace_period_after_an_outage(key, fault, seconds):
    with just_tainted(a.taint("NoExecute", f"node.kubernetes.io/{key}")) as (bench, store):
        store.fail(bench, fault, seconds)
        acts_after_a_grace_period(bench)


def test_a_node_that_recovers_during_the_last_check_keeps_its_pod():
    with just_tainted() as (bench, store):
        store.fault = "hangs"
        bench.skip(20)
        bench.change("Node", taints=[])
        store.fault = None
        tries_no_more(bench, store)
        assert not bench.writes


def test_a_new_leader_lets_a_tainted_node_speak_first():
    with just_tainted() as (bench, _):
        bench.stop()
        bench.wait(30)
        bench.start()
        bench.rests_for(GRACE)


def test_a_users_taint_needs_no_trial():
    with just_tainted(a.taint("NoExecute")) as (bench, store):
        bench.rests_for(19)
        assert not store.trials


def test_a_long_lease_gets_its_whole_time_after_an_outage():
    with just_renewed() as (bench, store):
        bench.change("Lease/node-a", renewTime=format_micro_time(1), leaseDurationSeconds=2 * GRACE)
        store.fail(bench, "refuses", 30)
        store.fail(bench, None, GRACE)
        acts_after_a_grace_period(bench)


def test_a_change_of_the_pod_does_not_undo_its_reprieve():
    with just_tainted() as (bench, store):
        store.fail(bench, "refuses", 16)
        bench.patch("Pod", metadata={"labels": {"more": "x"}})
        bench.wait(GRACE - 3)
        assert bench.all("Pod")


@pytest.mark.parametrize("waited", [1, 14])
def test_a_former_leader_tries_no_more(waited):
    with just_tainted() as (bench, store):
        bench.patch("Pod", metadata={"labels": {"more": "x"}})
        bench.wait(waited)
        bench.stop()
        tries_no_more(bench, store)


def test_overdue_nodes_share_their_trials():
    with running("nodelifecycle") as (bench, store):
        bench.create(*a.nodes("abc"))
        bench.wait(GRACE - 1)
        assert store.trials == 8
