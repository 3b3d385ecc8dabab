"""Taints, eviction, node conditions and networks: the plans."""

from typing import Any

import pytest

from podling.controlplane.controllers.nodes import node_lifecycle, taints
from podling.controlplane.controllers.nodes.node_ipam import Allocator, Range
from podling.controlplane.controllers.nodes.node_lifecycle import plan_node
from podling.controlplane.controllers.nodes.taint_eviction import plan_eviction
from podling.kube.objects import conditions, timestamps
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import node, pod

NOW = 10_000.0
UNREACHABLE = {
    "key": taints.UNREACHABLE,
    "effect": "NoExecute",
    "timeAdded": timestamps.format_time(NOW),
}


def marks(found: list[Object] | None) -> set[tuple[str, str]]:
    return {(taint["key"].partition("/")[2], taint["effect"]) for taint in found or ()}


@pytest.mark.parametrize(
    ("ready", "evict", "expected"),
    [
        ("True", True, set()),
        ("False", True, {("not-ready", "NoSchedule"), ("not-ready", "NoExecute")}),
        ("Unknown", True, {("unreachable", "NoSchedule"), ("unreachable", "NoExecute")}),
        ("Unknown", False, {("unreachable", "NoSchedule")}),
    ],
)
def test_taints_follow_the_conditions(ready: str, evict: bool, expected: set[Any]) -> None:
    assert marks(taints.wanted(node(ready=ready), evict=evict, now=NOW)) == expected


def test_other_taints_stay_and_ours_keep_their_time() -> None:
    foreign = {"key": "dedicated", "effect": "NoSchedule"}
    old = {**UNREACHABLE, "timeAdded": timestamps.format_time(NOW - 60)}
    found = taints.wanted(node(ready="Unknown", taints=[foreign, old]), evict=True, now=NOW)
    assert foreign in found
    assert old in found
    healed = taints.wanted(node(taints=[foreign, old]), evict=True, now=NOW)
    assert healed == [foreign]


def test_a_node_that_is_cordoned_or_full_takes_no_pods() -> None:
    full = node(unschedulable=True)
    full["status"]["conditions"].append({"type": "MemoryPressure", "status": "True"})
    assert all("timeAdded" in each for each in taints.wanted(full, evict=True, now=NOW))
    found = marks(taints.wanted(full, evict=True, now=NOW))
    assert found == {("unschedulable", "NoSchedule"), ("memory-pressure", "NoSchedule")}


def test_a_silent_node_is_unknown_in_every_respect() -> None:
    plan = plan_node(node(), silent=True, evict=True, now=NOW)
    assert plan.conditions is not None
    assert {condition["status"] for condition in plan.conditions} == {"Unknown"}
    assert len(plan.conditions) == 4
    ready = conditions.find(plan.conditions, "Ready")
    assert ready is not None
    assert ready["message"] == "Kubelet stopped posting node status."
    assert marks(plan.taints) == {("unreachable", "NoSchedule"), ("unreachable", "NoExecute")}


def test_a_node_that_has_never_reported_is_not_tainted() -> None:
    assert not taints.wanted({**node(), "status": {}}, evict=True, now=NOW)


def test_a_node_that_is_well_needs_nothing() -> None:
    plan = plan_node(node(), silent=False, evict=True, now=NOW)
    assert (plan.conditions, plan.taints) == (None, None)


def tolerating(seconds: int | None = None, **fields: Any) -> Object:
    toleration = {"key": taints.UNREACHABLE, "operator": "Exists", **fields}
    if seconds is not None:
        toleration["tolerationSeconds"] = seconds
    return pod(tolerations=[toleration])


@pytest.mark.parametrize(
    ("victim", "seconds"),
    [
        (pod(), 0.0),
        (tolerating(), None),
        (tolerating(5), 5.0),
        (tolerating(0), 0.0),
        (tolerating(5, effect="NoSchedule"), 0.0),
        (tolerating(5, key="other"), 0.0),
        (pod(phase="Succeeded"), 0.0),
        (pod(tolerations=[{"operator": "Exists"}, *tolerating(0)["spec"]["tolerations"]]), None),
    ],
)
def test_a_pod_stays_as_long_as_it_tolerates(victim: Object, seconds: float | None) -> None:
    found = plan_eviction(victim, node(taints=[UNREACHABLE]), NOW, NOW)
    assert (None if found is None else found.after) == seconds
    assert found is None or found.force


@pytest.mark.parametrize(("tolerated", "seconds"), [(300, 299.0), (0, 4.0)])
@pytest.mark.parametrize("bound", [False, True])
def test_a_pod_that_came_after_the_taint_counts_from_its_arrival(
    tolerated: int, seconds: float, bound: bool
) -> None:
    late, came = tolerating(tolerated), NOW + 1000
    if bound:
        late["status"]["conditions"] = conditions.set_condition(
            (), "PodScheduled", "True", now=came
        )
    else:
        late["metadata"]["creationTimestamp"] = timestamps.format_time(came)
    assert plan_eviction(late, node(taints=[UNREACHABLE]), came + 1, came).after == seconds


@pytest.mark.parametrize(
    ("unhealthy", "nodes", "local", "over_machines"),
    [
        (1, 1, False, False),
        (2, 3, True, True),
        (3, 6, True, True),
        (11, 20, True, False),
        (54, 100, True, True),
        (3, 5, True, False),
        (5, 5, False, False),
    ],
)
def test_eviction_stops_when_too_many_nodes_are_unhealthy(
    unhealthy: int, nodes: int, local: bool, over_machines: bool
) -> None:
    assert node_lifecycle.may_evict(unhealthy, nodes, partitions=False) is local
    assert node_lifecycle.may_evict(unhealthy, nodes, partitions=True) is over_machines


@pytest.mark.parametrize("fenced", [False, True])
def test_a_stateful_pod_behind_a_partition_keeps_its_name_until_it_is_fenced(fenced: bool) -> None:
    victim = pod()
    victim["metadata"]["labels"] = {"statefulset.kubernetes.io/pod-name": "db-0"}
    fence = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
    lost = node(ready="Unknown", taints=[UNREACHABLE, fence] if fenced else [UNREACHABLE])
    assert plan_eviction(victim, lost, NOW, NOW).force == fenced


def test_unless_lost_pods_are_removed_every_pod_stays_terminating() -> None:
    lost = node(ready="Unknown", taints=[UNREACHABLE])
    assert not plan_eviction(pod(), lost, NOW, NOW, remove_lost=False).force
    assert not plan_eviction(pod(deleting=True), lost, NOW, NOW, remove_lost=False).force


def test_the_pods_of_a_node_without_a_kubelet_stay_terminating() -> None:
    lost = node(ready="Unknown", taints=[UNREACHABLE])
    del lost["status"]["nodeInfo"]
    assert not plan_eviction(pod(), lost, NOW, NOW).force


def test_a_node_gets_a_ttl_and_the_former_names_of_labels() -> None:
    found = node_lifecycle.plan_metadata({"metadata": {"labels": {"kubernetes.io/os": "a"}}}, 101)
    assert found["annotations"] == {node_lifecycle.TTL: "15"}
    assert found["labels"]["beta.kubernetes.io/os"] == "a"


def test_a_ready_node_is_not_out_of_service_whatever_its_taints_say() -> None:
    fence = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
    assert not plan_eviction(pod(), node(taints=[fence]), NOW, NOW).force


def test_on_a_node_that_can_be_reached_pods_are_stopped_in_good_order() -> None:
    mild = {"key": taints.NOT_READY, "effect": "NoExecute"}
    found = plan_eviction(pod(), node(taints=[mild]), NOW, NOW)
    assert found is not None
    assert not found.force


def test_a_pod_that_is_stopping_on_a_lost_node_is_given_its_time() -> None:
    victim = pod(deleting=True)
    victim["metadata"]["deletionTimestamp"] = timestamps.format_time(NOW + 7)
    found = plan_eviction(victim, node(taints=[UNREACHABLE]), NOW, NOW)
    assert found is not None
    assert (found.after, found.force) == (7.0, True)
    assert plan_eviction(victim, node(), NOW, NOW) is None


def test_nobody_leaves_a_node_without_such_taints() -> None:
    assert plan_eviction(pod(), node(), NOW, NOW) is None


PARTS = Range("127.5.64.0/22", 24)


@pytest.mark.parametrize(
    ("name", "taken", "expected"),
    [
        ("node-2", [], "127.5.66.0/24"),
        ("node-2", ["127.5.66.0/24"], "127.5.65.0/24"),
        ("node-2", ["127.5.66.0/23"], "127.5.65.0/24"),
        ("worker", [], "127.5.65.0/24"),
        ("node-900", ["127.5.65.0/24"], "127.5.66.0/24"),
        ("node-0", [], "127.5.65.0/24"),
        ("x", [f"127.5.{n}.0/24" for n in (65, 66, 67)], "127.5.64.0/24"),
        ("x", [f"127.5.{n}.0/24" for n in (64, 65, 66, 67)], None),
    ],
)
def test_a_node_gets_the_network_of_its_number(
    name: str, taken: list[str], expected: str | None
) -> None:
    allocator = Allocator(PARTS)
    allocator.hold("other", taken)
    assert allocator.free_part(name) == expected


def test_a_range_must_have_parts() -> None:
    with pytest.raises(ValueError, match="cannot be divided"):
        Range("127.5.64.0/26", 24)
