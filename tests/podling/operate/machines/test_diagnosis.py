"""What `podling status` finds wrong with the machines."""

from dataclasses import replace
from typing import Any

import pytest

from podling.cluster.machines.machine_messages import Link, Report
from podling.cluster.machines.roster import Machine
from podling.cluster.machines.store_health import StoreHealth
from podling.operate.machines import diagnosis
from podling.operate.machines.diagnosis import MachineState

DAY = 24 * 3600.0
MACHINES = (*(Machine(name, "", name) for name in "abc"), Machine("n", "", "n", "node"))
PATHS = {each.node_name: "" for each in MACHINES}
WELL = Report(
    "0.4.2", store="follower", serving=tuple("abc"), certificates_expire=100 * DAY, pod_paths=PATHS
)


def states(**changes: dict[str, Any] | None) -> list[MachineState]:
    """All are well but those that are named; None: it does not answer."""
    changed = ((machine, changes.get(machine.name, {})) for machine in MACHINES)
    return [
        MachineState(machine, None if change is None else replace(WELL, **change), "True")
        for machine, change in changed
    ]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"b": None, "a": {"links": {"b": Link(error="timed out")}}}, ["b does not answer"]),
        ({"b": {"serving": ("a", "c")}}, ["replica on b does not serve: its API server"]),
        ({"b": {"store": "learner"}}, ["replica on b does not serve: its store is a learner"]),
        ({"b": {"store": "no leader", "serving": ()}}, ["its store has no leader"]),
        ({"b": {"store": "down"}}, ["its store does not answer"]),
        ({"b": {"store": "down", "stopped": ("replica-b-store",)}}, ["replica-b-store stopped"]),
        ({"n": {"serving": ()}}, ["n reaches no API server"]),
        (
            {name: {"serving": ()} for name in "abcn"},
            ["2 of 3 replicas must reach each other"],
        ),
        ({"a": {"links": {"b": Link(error="timed out")}}}, ["a cannot reach b (timed out)"]),
        ({"a": {"links": {"b": Link(closed_ports=(2380,))}}}, ["reach TCP port 2380 of b"]),
        (
            {"a": {"links": {"n": Link(closed_ports=(10250,))}}, "n": {"unbound_ports": (10250,)}},
            ["nothing listens on TCP port 10250 of n"],
        ),
        (
            {
                "a": {"links": {"b": Link(clock_offset=3600)}},
                "b": {"links": {"a": Link(clock_offset=-3600), "c": Link(clock_offset=59)}},
            },
            ["the clock of b is 3600 s ahead of a"],
        ),
        ({"n": {"certificates_expire": 13 * DAY}}, ["certificates of n expire at 1970-01-14"]),
        ({"b": {"taken_ports": ("a:80/TCP",)}}, ["another program on b uses a:80/TCP"]),
        ({"b": {"firewall": "ufw drops", "pod_paths": {}}}, ["on b, ufw drops"]),
        ({"b": {"disk_free": 0}}, ["the disk of b is full"]),
        ({"b": {"paused": ("node-b",), "pod_paths": {}}}, ["podling chaos resume node-b"]),
        ({"a": {"pod_paths": PATHS | {"node-c": "why"}}}, ["on a cannot reach those on c: why"]),
        ({"a": {"pod_paths": {}}}, [f"from a to {name} was not checked" for name in "bcn"]),
        ({"a": {"links": {"b": Link(loses_large_packets=True)}}}, ["packets between a and b"]),
        ({"a": {"links": {"b": Link(error="timed out", flaw="slow")}}}, ["a and b is so slow"]),
        ({"a": {"links": {"b": Link(error="timed out", flaw="lossy")}}}, ["some arrive"]),
        ({"a": {"links": {"b": Link(flaw="lossy")}}}, []),
        ({"b": None, "a": {"links": {"b": Link(error="timed out", flaw="mtu")}}}, ["the MTU"]),
        ({"b": {"store_health": StoreHealth(disk_seconds=20)}}, ["disk of replica-b hangs"]),
        ({"b": {"lost_keys": ("sa.key is missing",)}}, ["on b, sa.key is missing"]),
        ({"a": {"token_key_id": "1"}, "b": {"token_key_id": "2"}}, ["(a) and (b) have different"]),
        ({"b": None, "c": {"links": {"b": Link()}}}, ["but c reaches it"]),
        (
            {"a": {"serving": ()}, "n": {"serving": ()}, "b": None, "c": None},
            ["2 of 3 replicas", "restore", "b does not answer", "c does not answer"],
        ),
        ({"a": {"backup_overdue": True}}, ["scheduled backups fail on a"]),
        ({"n": {"version": "0.4.1"}}, ["different versions"]),
    ],
)
def test_each_problem_is_named_once(changes: dict[str, Any], expected: list[str]) -> None:
    found = list(diagnosis.problems(states(**changes), 0.0))
    assert len(found) == len(expected) and all(map(str.count, found, expected, strict=False)), found


def test_a_node_that_is_not_ready_is_named() -> None:
    *others, node = states()
    (found,) = diagnosis.problems([*others, replace(node, ready="Unknown")], 0.0)
    assert found.startswith("node-n is not Ready")


def test_nobody_is_told_to_describe_a_deleted_node() -> None:
    *others, node = states()
    deleted = replace(node, ready="Unknown", lacks_node=True)
    assert not list(diagnosis.problems([*others, deleted], 0.0))


def test_a_stopped_machine_knows_nothing_of_the_other_nodes():
    unknown = [replace(each, ready="Unknown") for each in states(a=None)]
    (found,) = diagnosis.problems(unknown, 0.0, here="a")
    assert "the agent of this machine" in found


@pytest.mark.parametrize(
    ("makers", "missed"), [(["a"], False), (["b"], True), (["removed"], True), (["b", "a"], False)]
)
def test_scheduled_backups_are_missed_with_their_last_machine(
    makers: list[str], missed: bool
) -> None:
    found = diagnosis.problems(states(b=None), 0.0, makers)
    assert any("scheduled backups is gone" in each for each in found) == missed


def test_the_cluster_version_is_the_highest_that_a_store_has_applied() -> None:
    seen = states(a={"cluster_version": 2}, b={"cluster_version": 3}, c=None)
    assert diagnosis.cluster_version(seen) == 3


def test_a_machine_that_is_cut_off_does_not_blame_the_others() -> None:
    alone = states(a={"serving": ()}, b=None, c=None, n=None)
    first, second = diagnosis.problems(alone, 0.0, ["b"], here="a")
    assert "this machine (a) reaches none of the others" in first
    assert second.startswith("only if all the other replicas are lost")


def test_a_clock_that_makes_the_certificates_invalid_is_named() -> None:
    a, b, *others = states(b=None)
    (found,) = diagnosis.problems([a, replace(b, time=400 * DAY), *others], 0.0, here="a")
    assert found.startswith("the clock of b shows 1971-")
    alone = [replace(a, report=replace(WELL, serving=())), replace(b, time=0.0)]
    (found,) = diagnosis.problems(alone, 400 * DAY, here="a")
    assert "that of this machine 1971-" in found


@pytest.mark.parametrize(("ready", "may_be_lost"), [("True", False), ("Unknown", True)])
def test_only_a_machine_without_a_sign_of_life_may_be_removed(ready, may_be_lost) -> None:
    *others, node = states(n=None)
    (found,) = diagnosis.problems([*others, replace(node, ready=ready)], 0.0)
    assert ("machine remove" in found) == may_be_lost


def test_the_nodes_must_match_the_roster() -> None:
    assert not list(diagnosis.compare_nodes(set(PATHS), states()))
    ghost, missing = diagnosis.compare_nodes(set(PATHS) ^ {"node-x", "node-b"}, states())
    assert "node-x belongs to no machine" in ghost
    assert missing.startswith("b has no Node")
