"""The most telling faults of `podling chaos run --sweep`, and that it sees harm."""

import json

import pytest

from tests import abilities
from tests.e2e.chaos_leftovers import leftovers

pytestmark = pytest.mark.e2e

TELLING = (
    "pause-follower-store",
    "cut-leader-from-peers",
    "short-quorum-loss",
    "long-quorum-loss",
    "pause-shim",
)


@pytest.mark.ci
@pytest.mark.timeout(600)
@abilities.needs(abilities.PRIVATE_MOUNTS)
@pytest.mark.podling(fresh=True, replicas=3, nodes=2)
def test_a_fault_harms_only_what_it_hits(podling_cluster):
    verdict = podling_cluster.chaos.sweep(*TELLING, say=print)
    assert not verdict.violations and not verdict.unchecked, str(verdict)
    # Other tests run beside this one.
    assert all("the machine starved" in each for each in verdict.not_judged), str(verdict)
    checked = {name for each in verdict.during for name in each.checked}
    assert checked >= {"heartbeats", "clients", "ConfigMap", "DNS", "Service", "restart", "new pod"}
    assert not leftovers(podling_cluster)


@pytest.mark.release
@abilities.needs(abilities.PRIVATE_MOUNTS)
@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
def test_a_sweep_sees_what_else_breaks_during_a_fault(podling_cluster):
    cluster = podling_cluster

    def break_more(text):
        if text.startswith("[1/1]"):
            cluster.chaos.pause("node-2-process", seconds=12)
            cluster.chaos.lag(by=60, seconds=55)

    verdict = cluster.chaos.sweep("slow-disk-leader", say=break_more)
    assert not verdict
    assert "node-2 was not hit, but did not stay Ready" in str(verdict)
    assert "a Service change did not reach node-1" in str(verdict)


@pytest.mark.release
def test_a_sweep_says_what_a_small_cluster_cannot_show(podling):
    podling("up", "--replicas", "1", "--nodes", "0", "--hollow-nodes", "2")
    for options, text in (
        ("--sweep --seconds 60", "are for random faults"),
        ("--only nothing", "no fault matches"),
        ("--only pause-shim", "cannot inject pause-shim, for lack of a real node"),
    ):
        assert text in podling("chaos", "run", *options.split(), fails=True)
    printed = podling("chaos", "run", "--only", "kill-*er", "-o", "json")
    verdict, _ = json.JSONDecoder().raw_decode(printed)
    assert [each["name"] for each in verdict["during"]] == ["kill-leader", "kill-api-server"]
    assert verdict["unchecked"] == [
        "pods, Services and DNS, because no node runs processes",
        "kill-follower, for lack of a second replica",
    ]
