"""What `podling status` finds wrong with the machines."""

from dataclasses import replace
from typing import Any

import pytest

from podling.admin.machines import diagnosis
from podling.admin.machines.diagnosis import MachineState
from podling.cluster.machines.machine_messages import Link, Report
from podling.cluster.machines.roster import Machine

DAY = 24 * 3600.0
MACHINES = (*(Machine(name, "", name) for name in "abc"), Machine("n", "", "n", "node"))
WELL = Report("0.4.2", store="follower", serving=tuple("abc"), certificates_expire=100 * DAY)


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
            ["2 of 3 replicas must reach each other", "restore"],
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
        ({"a": {"backup_overdue": True}}, ["scheduled backups fail on a"]),
        ({"n": {"version": "0.4.1"}}, ["different versions"]),
    ],
)
def test_each_problem_is_named_once(changes: dict[str, Any], expected: list[str]) -> None:
    found = list(diagnosis.problems(states(**changes), 0.0))
    assert len(found) == len(expected) and all(map(str.count, found, expected)), found


def test_a_node_that_is_not_ready_is_named() -> None:
    *others, node = states()
    (found,) = diagnosis.problems([*others, replace(node, ready="Unknown")], 0.0)
    assert found.startswith("node-n is not Ready")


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
