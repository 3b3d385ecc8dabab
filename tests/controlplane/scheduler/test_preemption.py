"""Which pods make room; all take one core."""

from dataclasses import replace
from random import Random
from typing import Any

import pytest

from podling.controlplane.scheduler import preemption
from podling.controlplane.scheduler.decide import Placement, decide
from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.preemption import Budget, Preemption
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import label_selectors
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, terminating

CORE = {"cpu": "1"}


def running(name: str, priority: int, **more: Any) -> PodInfo:
    return a_pod(name, requests=CORE, priority=priority, phase="Running", **more)


def full(name: str, *pods: PodInfo, **more: Any) -> NodeInfo:
    return a_node(name, pods, cpu=str(len(pods)), **more)


def preempt(*nodes: NodeInfo, budgets: tuple[Budget, ...] = (), **more: Any) -> Preemption | str:
    pod = a_pod("important", **{"requests": CORE, "priority": 10} | more)
    return preemption.preempt(pod, Snapshot.of(nodes), a_profile(), budgets)


def victims(found: Preemption | str) -> tuple[str, list[str]]:
    assert isinstance(found, Preemption)
    return found.node_name, [each.key.rpartition("/")[2] for each in found.victims]


@pytest.mark.parametrize(
    ("nodes", "chosen"),
    [
        # No more than needed, and the least important.
        ([full("n1", running("a", 1), running("b", 2), running("c", 3))], ("n1", ["a"])),
        # The lowest of the highest priorities lost, then the fewest.
        ([full("n1", running("a", 5)), full("n2", running("b", 1))], ("n2", ["b"])),
        ([full("n1", running("a", 50)), full("n2", running("b", 9))], ("n2", ["b"])),
    ],
)
def test_the_least_is_lost(nodes: list[NodeInfo], chosen: tuple[str, list[str]]) -> None:
    assert victims(preempt(*nodes)) == chosen


def test_a_budget_is_broken_only_where_nothing_else_helps() -> None:
    guarded = running("a", 1, labels={"app": "db"})
    budget = Budget("default", label_selectors.parse("app=db"), 0)
    assert victims(preempt(full("n1", guarded, running("b", 2)), budgets=(budget,))) == (
        "n1",
        ["b"],
    )
    found = preempt(full("n1", guarded), budgets=(budget,))
    assert isinstance(found, Preemption)
    assert found.violations == 1


@pytest.mark.parametrize(
    ("node", "pod", "why"),
    [
        (full("n1", running("a", 10)), {}, "1 No preemption victims found"),
        (full("n1", running("a", 1), unschedulable=True), {}, "1 Preemption is not helpful"),
        (full("n1", running("a", 1)), {"preemptionPolicy": "Never"}, "preemptionPolicy=Never"),
        (full("n1", running("a", 1)), {"requests": {"cpu": "2"}}, "1 Preemption is not helpful"),
    ],
)
def test_why_nothing_can_be_done(node: NodeInfo, pod: dict[str, Any], why: str) -> None:
    found = preempt(node, **pod)
    assert isinstance(found, str)
    assert why in found


def test_what_is_promised_is_not_given_to_a_lesser_pod() -> None:
    node = a_node("n1", cpu="1")
    promised = Snapshot.of((node,), {"n1": {"default/important": running("important", 10)}})
    lesser, greater = (a_pod("other", requests=CORE, priority=each) for each in (9, 11))
    assert not isinstance(decide(lesser, promised, a_profile(), Random(1)), Placement)
    assert isinstance(decide(greater, promised, a_profile(), Random(1)), Placement)


def test_preemptors_do_not_count_on_the_same_room() -> None:
    nodes = (full("n1", running("a", 1)), full("n2", running("b", 2)))
    rival = a_pod("rival", requests=CORE, priority=10)
    nominated = {"n1": {rival.key: rival}}
    pod = a_pod("important", requests=CORE, priority=10)
    found = preemption.preempt(pod, Snapshot.of(nodes, nominated), a_profile(), ())
    assert victims(found) == ("n2", ["b"])


def test_pods_are_not_preempted_for_one_that_waits_for_its_claims() -> None:
    profile = a_profile(PodVolumes("pod has unbound immediate PersistentVolumeClaims"))
    node = full("n1", running("a", 1))
    pod = a_pod("important", requests=CORE, priority=10)
    found = preemption.preempt(pod, Snapshot.of((node,)), profile, ())
    assert found == "0/1 nodes are available: 1 Preemption is not helpful for scheduling."


def test_a_budget_knows_whom_it_has_lost() -> None:
    guarded = [running(name, 1, labels={"app": "db"}) for name in "abc"]
    budget = Budget("default", label_selectors.parse("app=db"), 2)
    assert budget.after([*guarded[:1], running("other", 1)]).allowed == 1


DB: dict[str, Any] = {"labels": {"app": "db"}}
NONE_MAY_GO = Budget("default", label_selectors.parse("app=db"), 0)


@pytest.mark.parametrize(
    ("leaving", "budget"),
    [
        (terminating("a", requests=CORE, priority=1, **DB), NONE_MAY_GO),
        (running("a", 1, **DB), replace(NONE_MAY_GO, allowed=1).after([running("a", 1, **DB)])),
    ],
)
def test_a_pod_that_goes_anyway_costs_its_budget_nothing_more(
    leaving: PodInfo, budget: Budget
) -> None:
    found = preempt(full("n1", leaving, running("b", 2)), budgets=(budget,))
    assert victims(found) == ("n1", ["a"])


UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("nominated", "waits"),
    [
        (full("n1", terminating("a", requests=CORE, priority=2)), True),
        # Its victim will never be reported to have ended.
        (full("n1", terminating("a", requests=CORE, priority=2), taints=[UNREACHABLE]), False),
        # Nobody's victim, and perhaps held by a finalizer.
        (full("n1", terminating("a", "EvictionByEvictionAPI", requests=CORE, priority=2)), False),
    ],
)
def test_a_preemptor_waits_only_for_victims_on_a_node_that_can_have_it(
    nominated: NodeInfo, waits: bool
) -> None:
    pod = replace(running("important", 10), nominated_node="n1")
    nodes = (nominated, full("n2", running("b", 1)))
    found = preemption.preempt(pod, Snapshot.of(nodes), a_profile(), ())
    assert found == (preemption.WAITING if waits else Preemption("n2", (running("b", 1),)))


def near(selector: dict[str, Any]) -> dict[str, Any]:
    term = {"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"}
    return {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


@pytest.mark.parametrize(
    "selector",
    [
        {"matchLabels": {"app": "only-nominated"}},
        {"matchExpressions": [{"key": "unreadable", "operator": "In"}]},
    ],
)
def test_nobody_goes_for_a_pod_that_could_not_take_the_room(selector: dict[str, Any]) -> None:
    rival = a_pod("rival", priority=10, labels={"app": "only-nominated"})
    snapshot = Snapshot.of((full("n1", running("a", 1)),), {"n1": {rival.key: rival}})
    pod = running("important", 10, affinity=near(selector))
    assert isinstance(preemption.preempt(pod, snapshot, a_profile(), ()), str)


@pytest.mark.parametrize(
    "spec",
    [
        {"affinity": near({"matchLabels": {"app": "absent"}})},
        {"topologySpreadConstraints": [{"topologyKey": "absent", "labelSelector": {}}]},
    ],
)
def test_preemption_does_not_help_where_a_neighbour_or_a_label_is_missing(
    spec: dict[str, Any],
) -> None:
    found = preempt(a_node("n1", [running("a", 1)]), **spec)
    assert found == "0/1 nodes are available: 1 Preemption is not helpful for scheduling."


def since(name: str, day: int, priority: int = 1) -> PodInfo:
    return running(name, priority, startTime=f"2030-01-0{day}T00:00:00Z")


@pytest.mark.parametrize(
    ("spared", "chosen"),
    [
        ([running("a", 1, **DB), running("b", 1)], [running("c", 5), running("d", 5)]),
        ([running("a", 1), running("b", 5)], [running("c", 4), running("d", 4)]),
        ([running("a", 3), running("b", 4)], [running("c", 2), running("d", 4)]),
        ([running("a", -5), running("b", -5)], [a_pod("c", priority=-5, requests={"cpu": "2"})]),
        ([since("a", 1), since("b", 9)], [since("c", 2), since("d", 3)]),
        ([since("a", 1), since("b", 1)], [running("c", 1), running("d", 1)]),
    ],
    ids=["budgets", "highest priority", "sum", "count", "start", "no start"],
)
def test_the_criteria_for_a_node_in_their_order(spared, chosen) -> None:
    nodes = [a_node("spared", spared, cpu="2"), a_node("chosen", chosen, cpu="2")]
    for order in (nodes, nodes[::-1]):
        assert preempt(*order, budgets=(NONE_MAY_GO,), requests={"cpu": "2"}).node_name == "chosen"


@pytest.mark.parametrize(
    ("budget", "violations"),
    [
        ({}, 2),
        ({"allowed": 1}, 1),
        ({"allowed": 2}, 0),
        ({"namespace": "other"}, 0),
        ({"selector": label_selectors.parse("")}, 0),
        ({"selector": label_selectors.parse("app!=db")}, 0),
    ],
)
def test_which_victims_violate_a_budget(budget, violations) -> None:
    node = full("n1", running("a", 1, **DB), running("b", 1, **DB), running("unlabeled", 1))
    found = preempt(node, budgets=(replace(NONE_MAY_GO, **budget),), requests={"cpu": "3"})
    assert found.violations == violations


@pytest.mark.parametrize(
    ("candidates", "chosen"),
    [((1, 0), "1"), ((3, 25), "2"), ((1, 75), "2"), ((1, 99), "2"), ((1, 100), "3")],
)
def test_the_search_ends_with_enough_candidates_of_which_one_keeps_the_budgets(
    candidates, chosen
) -> None:
    nodes = [full(str(n), running(str(n), 5 - n, **{} if n else DB)) for n in range(4)]
    profile = replace(a_profile(), preemption_candidates=candidates)
    found = preemption.preempt(running("p", 9), Snapshot.of(nodes), profile, [NONE_MAY_GO])
    assert found.node_name == chosen


@pytest.mark.parametrize("priority", [-(2**31), -(2**30), 0])
def test_one_victim_costs_less_than_two_however_low_their_priority(priority) -> None:
    two = full("two", running("a", priority), running("b", priority))
    one = a_node("one", [a_pod("c", priority=priority, requests={"cpu": "2"})], cpu="2")
    assert victims(preempt(two, one, requests={"cpu": "2"})) == ("one", ["c"])


def test_the_youngest_of_equals_goes_and_the_most_important_uses_up_the_budget() -> None:
    assert victims(preempt(full("n1", since("a", 2), since("b", 3), since("c", 1)))) == (
        "n1",
        ["b"],
    )
    node = full("n1", running("a", 1, **DB), running("b", 2, **DB))
    assert victims(preempt(node, budgets=(replace(NONE_MAY_GO, allowed=1),))) == ("n1", ["b"])


def test_a_large_victim_leaves_room_for_a_lesser_pod_to_stay() -> None:
    pods = [a_pod("large", priority=2, requests={"cpu": "3"}), running("small", 1)]
    assert victims(preempt(a_node("n1", pods), requests={"cpu": "2"})) == ("n1", ["large"])


def test_each_node_gives_its_reason() -> None:
    nodes = [a_node(name, unschedulable=True) for name in "xy"]
    nodes += [full(str(low), running("a", low), running("b", 10)) for low in (9, 10)]
    assert preempt(*nodes, requests={"cpu": "2"}) == (
        "0/4 nodes are available: 1 Insufficient cpu, 1 No preemption victims found for incoming "
        "pod, 2 Preemption is not helpful for scheduling."
    )


def test_a_node_that_needs_no_victim_is_the_best() -> None:
    nodes = full("full", running("a", 1)), a_node("roomy", [running("b", 1)])
    assert preempt(*nodes) == Preemption("roomy", ())
