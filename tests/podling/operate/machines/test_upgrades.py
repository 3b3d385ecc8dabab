"""When a machine may restart: for a new version, or for new certificates."""

import contextlib

import pytest

from podling.cluster.machines.machine_messages import Report
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.machines.store_health import StoreHealth
from podling.operate.agent.lifecycle import is_due
from podling.operate.machines import upgrades
from podling.operate.machines.diagnosis import MachineState
from podling.operate.machines.upgrades import Release
from podling.version import PREVIOUS_RELEASE

REPLICAS = A, B, C = tuple(Machine(name, "", name) for name in "abc")
NODE = Machine("n", "", "n", "node")


def plan(release: Release, serving: str = "abc") -> dict[str, upgrades.Step]:
    stores = {NODE: "", A: "leader", B: "follower", C: "follower"}
    states = [
        MachineState(machine, Report("0.4.2", 7, store, serving=tuple(serving)))
        for machine, store in stores.items()
    ]
    return {step.state.machine.name: step for step in upgrades.plan(states, release)}


def test_followers_go_first_then_the_leader_then_nodes() -> None:
    steps = plan(Release("0.5.0", 7))
    assert [(name, bool(step.obstacles)) for name, step in steps.items()] == [
        ("b", False), ("c", False), ("a", False), ("n", True),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("version", "serving", "obstacle"),
    [("0.3.9", "abc", "older"), ("0.4.3", "ab", "quorum")],
)
def test_the_plan_says_what_would_break(version: str, serving: str, obstacle: str) -> None:
    assert obstacle in plan(Release(version, 7), serving)["b"].obstacles[0]


@pytest.mark.parametrize(
    ("joining", "member", "minors"), [(NODE, A, "34"), (B, A, "45"), (B, NODE, "345")]
)
def test_who_may_join_is_who_an_upgrade_may_leave_there(
    joining: Machine, member: Machine, minors: str
) -> None:
    admitted = ""
    for minor in "23456":
        with contextlib.suppress(MachineError):
            upgrades.check_joining(joining, f"0.{minor}.0", "0.4.2", of_replica=member.has_replica)
            admitted += minor
    assert admitted == minors


def test_no_replica_restarts_while_the_disk_of_another_hangs() -> None:
    states = [
        MachineState(machine, Report("0.4.2", 7, serving=tuple("abc"), store_health=health))
        for machine, health in (
            (A, StoreHealth()),
            (B, StoreHealth()),
            (C, StoreHealth(disk_seconds=20)),
        )
    ]
    steps = upgrades.plan(states, Release("0.4.3", 7))
    assert [step.state.machine for step in steps if not step.obstacles] == [C]


def test_pods_restart_only_for_a_new_protocol_of_the_shim() -> None:
    assert [plan(Release("0.5.0", shim))["b"].restarts_pods for shim in (7, 8)] == [False, True]


@pytest.mark.parametrize(
    ("age", "serving", "due"),
    [(0.69, {A, B, C}, ""), (0.71, {A, B, C}, "an"), (0.89, {A, B}, "n"), (0.9, {A, B}, "abcn")],
)
def test_replicas_take_turns_to_rotate(age: float, serving: set[Machine], due: str) -> None:
    assert "".join(m.name for m in (*REPLICAS, NODE) if is_due(age, m, REPLICAS, serving)) == due


def test_machines_that_are_older_than_the_previous_release_are_named() -> None:
    upgrades.check_running([(A, Report(PREVIOUS_RELEASE)), (B, Report("0.2.0+gabc")), (C, None)])
    with pytest.raises(MachineError, match=r"^b runs Podling 0\.2\.2754\. .* on every machine"):
        upgrades.check_running([(A, Report(PREVIOUS_RELEASE)), (B, Report("0.2.2754"))])


def test_an_unfinished_upgrade_names_the_machines_that_lag() -> None:
    upgrades.check_finished([(A, Report("0.3.1")), (C, None)], "0.3.1")
    with pytest.raises(MachineError, match=r"^b would not enforce .* podling upgrade"):
        upgrades.check_finished([(A, Report("0.3.1")), (B, Report("0.3.0"))], "0.3.1")
