import pytest

from podling.controlplane.scheduler.node_info import NodeInfo, node_facts
from podling.controlplane.scheduler.plugins.node_resources_fit import (
    NodeResourcesFit,
    RequestedToCapacityRatio,
    Strategy,
    least_allocated,
    most_allocated,
)
from tests.controlplane.scheduler.objects import a_node, a_pod, points, verdicts

BUSY = a_node("n1", [a_pod("a", requests={"cpu": "2", "memory": "4Gi"})])


@pytest.mark.parametrize(
    ("strategy", "expected"),
    [
        (least_allocated, [25, 75]),
        (most_allocated, [75, 25]),
        # The steepest part of the curve is where bins are nearly full.
        (RequestedToCapacityRatio(((0, 0), (50, 20), (100, 100))), [60, 10]),
    ],
)
def test_a_strategy_compares_what_would_be_requested(
    strategy: Strategy, expected: list[float]
) -> None:
    pod = a_pod(requests={"cpu": "1", "memory": "2Gi"})
    assert points(NodeResourcesFit(strategy), pod, BUSY, a_node("n2")) == expected


def test_a_node_that_says_nothing_about_itself_has_no_room_to_show() -> None:
    assert points(NodeResourcesFit(), a_pod(), a_node(cpu="0", memory="0")) == [0]


def test_extended_resources_are_packed_by_weight() -> None:
    plugin = NodeResourcesFit(most_allocated, (("example.org/gpu", 3), ("cpu", 1)))
    pod = a_pod(requests={"example.org/gpu": "1", "cpu": "1"})
    gpus = {"example.org/gpu": "2"}
    nodes = (
        a_node("n1", [a_pod("a", requests=gpus | {"example.org/gpu": "1"})], extended=gpus),
        a_node("n2", extended=gpus),
    )
    found = points(plugin, pod, *nodes)
    assert found is not None
    assert found[0] - found[1] == pytest.approx(3 / 4 * 50 + 1 / 4 * 2.5)
    assert verdicts(plugin, pod, *nodes, a_node("n3")) == [
        [],
        [],
        ["Insufficient example.org/gpu"],
    ]


def test_resources_that_something_else_allots_are_ignored() -> None:
    pod = a_pod(requests={"example.org/gpu": "1", "example.com/fpga": "1"})
    plugin = NodeResourcesFit(ignored=frozenset({"example.org", "example.com/fpga"}))
    assert verdicts(plugin, pod, a_node()) == [[]]


def test_a_node_that_no_kubelet_has_reported_on_takes_no_pod() -> None:
    bare = NodeInfo(node_facts({"metadata": {"name": "n1"}}))
    assert verdicts(NodeResourcesFit(), a_pod(), bare) == [["Too many pods"]]


@pytest.mark.parametrize(
    ("requested", "least", "most", "shaped"),
    [(0, 100, 0, 80), (2, 80, 20, 80), (3, 70, 30, 65), (8, 20, 80, 20), (11, 0, 100, 20)],
)
def test_strategies_keep_to_their_ranges(requested, least, most, shaped) -> None:
    strategies = least_allocated, most_allocated, RequestedToCapacityRatio(((20, 80), (60, 20)))
    assert [each(requested, 10) for each in strategies] == [least, most, shaped]


def test_a_container_without_requests_is_scored_with_100m_and_200mi() -> None:
    plugin = NodeResourcesFit(most_allocated, (("cpu", 1), ("memory", 1), ("x", 1)))
    node = a_node(running=[a_pod("other")], cpu="1", memory="1000Mi", pods="2", extended={"x": "1"})
    assert points(plugin, a_pod(), node) == [30]
    assert verdicts(plugin, a_pod(), node) == [[]]


@pytest.mark.parametrize(
    ("requests", "too_large"),
    [
        ({"cpu": "4", "memory": "8Gi"}, False),
        ({"cpu": "4001m", "memory": "1"}, True),
        ({"example.org/gpu": "1"}, False),
        ({"example.com/gpu": "1n"}, True),
        ({"example.com/gpu": "0"}, False),
    ],
)
def test_a_pod_is_too_large_if_the_empty_node_would_refuse_it(requests, too_large) -> None:
    plugin = NodeResourcesFit(ignored=frozenset({"example.org"}))
    assert plugin.is_too_large(a_pod(requests=requests), BUSY) is too_large
    assert bool(*verdicts(plugin, a_pod(requests=requests), a_node())) is too_large


def test_a_resource_is_scored_only_on_the_nodes_that_have_it() -> None:
    plugin = NodeResourcesFit(most_allocated, (("x", 3), ("cpu", 1)))
    pod = a_pod(requests={"x": "1", "cpu": "4"})
    assert points(plugin, pod, a_node(extended={"x": "5"}), a_node("n2", cpu="8")) == [40, 50]


def test_cpu_and_memory_weigh_the_same_by_default() -> None:
    assert points(NodeResourcesFit(), a_pod(requests={"cpu": "1", "memory": "6Gi"}), a_node()) == [
        50
    ]


def test_ephemeral_storage_is_scored_even_for_a_pod_that_requests_none() -> None:
    there = a_pod("there", requests={"ephemeral-storage": "1"})
    node = a_node(running=[there], extended={"ephemeral-storage": "4"})
    assert points(NodeResourcesFit(resources=[("ephemeral-storage", 1)]), a_pod(), node) == [75]
