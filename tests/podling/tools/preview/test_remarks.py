"""The warnings about pods that will not start, or will not follow a change."""

import pytest

from podling.kube import kinds
from tests.podling.tools.preview.states import compared, controlled_by, item, with_pod


def warnings(before, after):
    return [each.removeprefix("Pod default/a: 1 pod ") for each in compared(before, after).warnings]


def container(**content):
    return [{"name": "app", **content}]


def reading(**reference):
    return with_pod("a", volumes=[{"configMap": {"name": "look", **reference}}])


def look(**data):
    return item(kinds.CONFIG_MAP, "look", data=data)


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("ConfigMap", {"volumes": [{"configMap": {"name": "x"}}]}),
        ("Secret", {"volumes": [{"secret": {"secretName": "x"}}]}),
        ("Secret", {"volumes": [{"projected": {"sources": [{"secret": {"name": "x"}}]}}]}),
        ("ConfigMap", {"containers": container(envFrom=[{"configMapRef": {"name": "x"}}])}),
        ("Secret", {"initContainers": container(envFrom=[{"secretRef": {"name": "x"}}])}),
        (
            "ConfigMap",
            {"containers": container(env=[{"valueFrom": {"configMapKeyRef": {"name": "x"}}}])},
        ),
        (
            "Secret",
            {"containers": container(env=[{}, {"valueFrom": {"secretKeyRef": {"name": "x"}}}])},
        ),
    ],
)
def test_a_new_pod_cannot_start_without_what_it_refers_to(kind, spec):
    assert warnings({}, with_pod("a", **spec)) == [f"cannot start without {kind} default/x"]
    assert warnings({}, with_pod("a", phase="Succeeded", **spec)) == []


@pytest.mark.parametrize("keys", [{"key": "color"}, {"items": [{"key": "size"}, {"key": "color"}]}])
def test_a_new_pod_needs_each_key_unless_it_is_optional(keys):
    lacking = "cannot start without the key color of ConfigMap default/look"
    assert warnings({}, reading(**keys) | look(size="1")) == [lacking]
    assert warnings({}, reading(**keys) | look(size="1", color="red")) == []
    assert warnings({}, reading(**keys, optional=True) | look()) == []
    assert warnings({}, reading(**keys, optional=True)) == []


@pytest.mark.parametrize(
    ("user", "after", "verb"),
    [
        (reading(), look(color="blue"), "changes"),
        (reading(), {}, "is deleted"),
        (reading(), look(color="red"), None),
        (reading(key="color"), look(color="red", size="1"), None),
        (reading(key="color"), look(color="blue"), "changes"),
        (reading(), item(kinds.CONFIG_MAP, "look", binaryData={"color": "red"}), None),
    ],
)
def test_a_pod_that_stays_is_named_if_what_it_reads_changes(user, after, verb):
    expected = [f"not replaced, although ConfigMap default/look {verb}"] if verb else []
    assert warnings(user | look(color="red"), user | after) == expected


@pytest.mark.parametrize(
    ("status", "expected"), [("False", ["cannot be scheduled: no room"]), ("True", [])]
)
def test_a_new_pod_that_fits_no_node_is_named(status, expected):
    condition = {"type": "PodScheduled", "status": status, "message": "no room"}
    assert warnings({}, with_pod("a", conditions=[condition])) == expected


@pytest.mark.parametrize(
    ("spec", "status", "is_lacking"),
    [
        (None, None, True),
        ({"replicas": 2}, {"replicas": 1}, True),
        ({"replicas": 2}, {"replicas": 2}, False),
        ({}, {"active": 1}, False),
        ({}, {"succeeded": 1}, False),
        ({}, {"desiredNumberScheduled": 2, "currentNumberScheduled": 1}, True),
        ({}, {"desiredNumberScheduled": 2, "currentNumberScheduled": 2}, False),
    ],
)
def test_a_new_refusal_to_create_a_pod_counts_while_the_pod_is_lacking(spec, status, is_lacking):
    state = item(kinds.REPLICA_SET, "a", controlled_by(kinds.DEPLOYMENT), spec=spec, status=status)
    state |= item(kinds.EVENT, "a", involvedObject={"uid": "ReplicaSet/a"}, message="over quota")
    assert warnings({}, state) == (["Deployment default/web: over quota"] if is_lacking else [])
    assert warnings(state, state) == []
