"""When a pod became available, and when it finished."""

import pytest

from podling.kube.objects import pod_state
from podling.kube.objects.timestamps import format_time


def ready(status, since):
    return [{"type": "Ready", "status": status, "lastTransitionTime": format_time(since)}]


def ended(at):
    return {"state": {"terminated": {"finishedAt": format_time(at)}}}


@pytest.mark.parametrize(
    ("status", "now", "wait"), [("True", 104, 6), ("True", 111, 0), ("False", 111, None)]
)
def test_a_pod_is_available_once_it_has_been_ready_for_long_enough(status, now, wait):
    assert pod_state.available_in({"status": {"conditions": ready(status, 100)}}, 10, now) == wait


def test_without_a_minimum_a_node_whose_clock_is_ahead_delays_nothing():
    assert pod_state.available_in({"status": {"conditions": ready("True", 100)}}, 0, 50) == 0


@pytest.mark.parametrize(
    ("status", "metadata", "expected"),
    [
        ({"containerStatuses": [ended(50), ended(40)], "conditions": ready("False", 30)}, {}, 50),
        ({"containerStatuses": [ended(50), {}], "conditions": ready("False", 30)}, {}, 30),
        ({}, {"deletionTimestamp": format_time(25), "deletionGracePeriodSeconds": 5}, 20),
        ({"conditions": ready("True", 30)}, {}, 10),
    ],
    ids=["its last container ended", "it became unready", "it was deleted", "it was created"],
)
def test_a_pod_has_finished_at_the_best_time_that_is_known(status, metadata, expected):
    pod = {"metadata": {"creationTimestamp": format_time(10), **metadata}, "status": status}
    assert pod_state.finished_at(pod) == expected
