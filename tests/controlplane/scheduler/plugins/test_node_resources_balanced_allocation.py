import pytest

from podling.controlplane.scheduler.plugins.node_resources_balanced_allocation import (
    NodeResourcesBalancedAllocation,
)
from tests.controlplane.scheduler.objects import a_node, a_pod, points


def test_a_pod_goes_where_it_mends_the_balance() -> None:
    lopsided = a_node("n1", [a_pod("a", requests={"cpu": "2"})])
    pod = a_pod(requests={"memory": "4Gi"})
    assert points(NodeResourcesBalancedAllocation(), pod, lopsided, a_node("n2")) == [87.5, 62.5]


def test_a_pod_that_requests_nothing_changes_no_balance() -> None:
    assert points(NodeResourcesBalancedAllocation(), a_pod(), a_node()) is None


def test_more_resources_are_judged_by_the_standard_deviation_of_their_shares() -> None:
    plugin = NodeResourcesBalancedAllocation([(name, 1) for name in ("cpu", "memory", "x", "y")])
    nodes = a_node(extended={"x": "1", "y": "1"}), a_node("n2"), a_node("n3", cpu="0", memory="0")
    assert points(plugin, a_pod(requests={"x": "9", "y": "1"}), *nodes) == [50, 75, 75]


def test_a_pod_can_make_a_bad_balance_worse() -> None:
    node = a_node(
        running=[a_pod("a", requests={"cpu": "2", "memory": "2Gi"})],
        extended={"ephemeral-storage": "1"},
    )
    pod = a_pod(requests={"cpu": "1"})
    assert points(NodeResourcesBalancedAllocation(), pod, node) == [75 + (75 - 87.5) / 2]
    three = NodeResourcesBalancedAllocation(
        [(name, 1) for name in ("cpu", "memory", "ephemeral-storage")]
    )
    # The deviation of (1/2, 1/4, 0) is 0.2041, and that of (3/4, 1/4, 0) is 0.3118.
    assert points(three, pod, node) == [pytest.approx(75 - (31.18 - 20.41) / 2, abs=0.01)]


def test_an_extended_resource_counts_only_for_the_pods_that_request_it() -> None:
    plugin = NodeResourcesBalancedAllocation([("cpu", 1), ("example.org/gpu", 1)])
    node = a_node(extended={"example.org/gpu": "4"})
    assert points(plugin, a_pod(requests={"cpu": "3"}), node) == [75]
    assert points(plugin, a_pod(requests={"cpu": "3", "example.org/gpu": "1"}), node) == [62.5]
