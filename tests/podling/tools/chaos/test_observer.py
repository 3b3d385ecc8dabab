"""The harm that two views of the cluster reveal."""

import pytest

from podling.tools.chaos.observer import Harm, View, harms


def state(ready="True", since="1", restarts=0, **metadata):
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": since}
    status = {"conditions": [condition], "containerStatuses": [{"restartCount": restarts}]}
    return {"it": {"metadata": metadata, "spec": {"nodeName": "x"}, "status": status}}


@pytest.mark.parametrize("after", [state("Unknown"), state(since="2")])
def test_a_node_is_harmed_even_if_it_is_ready_again(after):
    assert list(harms(View(state(), {}), View(after, {}))) == [Harm("it", "", "did not stay Ready")]


@pytest.mark.parametrize(
    ("after", "text"),
    [
        ({}, "lost a pod"),
        (state(deletionTimestamp="2"), "lost a pod"),
        (state(restarts=1), "restarted a container"),
        (state(since="2"), "had a pod turn unready"),
    ],
)
def test_the_harm_to_a_pod_counts_against_its_node(after, text):
    assert list(harms(View({}, state()), View({}, after))) == [Harm("x", "it", text)]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (state(), state()),
        (state("False"), state(since="2", restarts=1)),
        (state(deletionTimestamp="1"), {}),
    ],
)
def test_a_recovery_or_the_end_of_a_deletion_is_no_harm(before, after):
    assert not list(harms(View(before, before), View(after, after)))
