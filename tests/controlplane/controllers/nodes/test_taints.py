"""Each condition of a node has a taint of its own."""

import pytest

from podling.controlplane.controllers.nodes import taints
from tests.controlplane.controllers.objects import node
from tests.twin import objects as a


@pytest.mark.parametrize(
    ("condition", "name"),
    [
        ("MemoryPressure", "memory-pressure"),
        ("DiskPressure", "disk-pressure"),
        ("PIDPressure", "pid-pressure"),
        ("NetworkUnavailable", "network-unavailable"),
    ],
)
def test_a_taint_comes_and_goes_with_its_condition_but_not_one_of_another_effect(condition, name):
    key = f"node.kubernetes.io/{name}"
    listed = [a.taint("NoExecute", key)]
    for status, own in (("True", [(key, "NoSchedule")]), ("Unknown", []), ("False", [])):
        reported = {"conditions": [{"type": condition, "status": status}]}
        listed = taints.wanted(node(taints=listed) | {"status": reported}, evict=True, now=0)
        assert [(each["key"], each["effect"]) for each in listed] == [(key, "NoExecute"), *own]


def test_an_uncordoned_node_loses_its_taint():
    listed = taints.wanted(node(unschedulable=True), evict=True, now=0)
    assert taints.wanted(node(taints=listed), evict=True, now=0) == []
