"""Which objects a report lists, and which it takes for the controllers' bookkeeping."""

import pytest

from podling.kube import kinds
from tests.podling.tools.preview.states import LEAVING, compared, controlled_by, item, with_pod


def changes(before, after):
    found = compared(before, after).objects
    return [(each.action, *(field.path for field in each.fields)) for each in found]


def settings(value="1", **metadata):
    return item(kinds.CONFIG_MAP, "web", metadata, data={"a": value})


@pytest.mark.parametrize(
    ("before", "after", "change"),
    [
        ({}, settings(), ("created",)),
        (settings(), {}, ("deleted",)),
        (settings(), settings(**LEAVING), ("deleted",)),
        (settings(), settings("2"), ("changed", "data.a")),
        (settings(), settings(uid="2"), ("recreated",)),
        (settings(), settings("2", uid="2"), ("recreated", "data.a")),
        (with_pod("a"), with_pod("a", priority=1), ("changed", "spec.priority")),
    ],
)
def test_what_happens_to_an_object(before, after, change):
    assert changes(before, after) == [change]


@pytest.mark.parametrize(
    "metadata",
    [
        {"labels": {"a": "b"}},
        {"annotations": {"a": "b"}},
        {"finalizers": ["a"]},
        controlled_by(kinds.JOB),
    ],
)
def test_the_metadata_that_users_write_is_compared(metadata):
    [(_, path)] = changes(settings(), settings(**metadata))
    assert path.startswith(f"metadata.{next(iter(metadata))}")


@pytest.mark.parametrize(
    "annotation",
    [
        "kubectl.kubernetes.io/last-applied-configuration",
        "deployment.kubernetes.io/revision",
        "deprecated.daemonset.template.generation",
    ],
)
def test_a_status_a_version_and_the_annotations_of_tools_are_no_change(annotation):
    def state(value):
        metadata = {"resourceVersion": value, "annotations": {annotation: value}}
        return item(kinds.DEPLOYMENT, "web", metadata, status={"phase": value})

    assert changes(state("1"), state("2")) == []


@pytest.mark.parametrize(
    ("state", "is_listed"),
    [
        (with_pod("a"), False),
        (item(kinds.LEASE, "a"), False),
        (item(kinds.REPLICA_SET, "a"), True),
        (item(kinds.REPLICA_SET, "a", controlled_by(kinds.DEPLOYMENT)), False),
        (item(kinds.ENDPOINTS, "a"), True),
    ],
)
def test_what_controllers_make_is_not_listed(state, is_listed):
    assert bool(changes({}, state)) == bool(changes(state, {})) == is_listed


@pytest.mark.parametrize(("spec", "is_listed"), [({}, True), ({"selector": {"a": "b"}}, False)])
def test_endpoints_are_the_users_only_if_their_service_has_no_selector(spec, is_listed):
    service = item(kinds.SERVICE, "web", spec=spec)
    assert bool(changes(service, service | item(kinds.ENDPOINTS, "web"))) == is_listed


def test_objects_of_all_sorts_are_listed_together():
    same = item(kinds.CONFIG_MAP, "same")
    after = same | settings() | with_pod("a") | item(kinds.SECRET, "db")
    assert [each.object.name for each in compared(same, after).objects] == ["web", "db"]
