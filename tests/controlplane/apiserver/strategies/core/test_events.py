"""Events of either sort, and what events.k8s.io/v1 demands besides."""

import pytest

from podling.controlplane.apiserver.strategies.core.events import validate_new_event
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.strategies.trying import Changes, changed, created, refusals

TIME = "2026-01-01T00:00:00.000000Z"
NEWER: Changes = {
    "eventTime": TIME,
    "type": "Normal",
    "action": "Pulling",
    "reason": "Pulled",
    "reportingComponent": "example.com/a",
    "reportingInstance": "a-1",
    "involvedObject": {"kind": "Pod", "namespace": "default", "name": "a"},
}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, ""),
        ({"action": None}, "action: Required value"),
        ({"reportingComponent": "a b"}, "reportingComponent: Invalid value"),
        ({"reason": "a" * 129}, "can have at most 128 characters"),
        (
            {"involvedObject.namespace": None, "metadata.namespace": "other"},
            "does not match event.",
        ),
    ],
)
def test_a_newer_event_says_who_reports_it(changes: Changes, expected: str) -> None:
    found = refusals(kinds.EVENT, {**NEWER, **changes})
    assert len(found) == bool(expected), found
    assert all(expected in text for text in found)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, ""),
        ({"eventTime": None}, "eventTime: Required value"),
        ({"type": "Bad"}, "has invalid value: Bad"),
        ({"count": 1}, 'count: Invalid value: "": needs to be unset'),
        ({"series": {"count": 1, "lastObservedTime": TIME}}, "should be at least 2"),
    ],
)
def test_the_newer_version_knows_no_older_events(changes: Changes, expected: str) -> None:
    found = [
        str(error) for error in validate_new_event(created(kinds.EVENT, {**NEWER, **changes}), None)
    ]
    assert len(found) == bool(expected), found
    assert all(expected in text for text in found)


def test_only_the_series_of_a_newer_event_goes_on() -> None:
    old = created(kinds.EVENT, NEWER)
    series = {"count": 2, "lastObservedTime": TIME}
    assert validate_new_event(changed(old, {"series": series}), old) == []
    [error] = validate_new_event(changed(old, {"reason": "Other"}), old)
    assert str(error).endswith("field is immutable")


async def test_the_rules_are_those_of_the_version_that_is_written(api: Api) -> None:
    older: Object = {"metadata": {"name": "a"}, "involvedObject": {"namespace": "default"}}
    assert (await api.post(kinds.EVENT.path("default"), older)).status == 201
    newer: Object = {"metadata": {"name": "b"}, "regarding": {"namespace": "default"}}
    refused = await api.post(kinds.EVENTS_EVENT.path("default"), newer)
    assert refused.status == 422
    assert "eventTime: Required value" in refused.json["message"]
