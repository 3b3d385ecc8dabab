"""Which differences between a changed object and a new one with the same spec matter."""

import pytest

from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import CLAIM, Difference, Place, State
from podling.tools.explore.planning.spec_changes import Change
from podling.tools.explore.trying.transitions import is_old_default, matters

SIZE = ("spec", "size")
PHASE = ("status", "phase")


def difference(kind, path=(), change="different", expected="new", actual="old"):
    return Difference(Place(Key(kind, "", "default", "a"), path), change, expected, actual)


def source(kind, values):
    return State({Key(kind, "", "default", "a"): values}, {}, set())


@pytest.mark.parametrize("kind", ["Service", "Secret", CLAIM, "Job"])
def test_what_the_old_spec_has_made_must_go_unless_it_holds_data_or_results(kind):
    left_over = difference(kind, change="left over")
    assert matters(left_over, source(kind, {SIZE: 1})) == (kind == "Service")
    assert not matters(left_over, source(kind, None))
    assert not matters(left_over, None)
    assert matters(difference(kind, change="missing"), None)


@pytest.mark.parametrize(
    ("kind", "path", "before", "expected"),
    [
        ("Service", SIZE, {}, True),
        ("Job", SIZE, {}, False),
        ("Pod", SIZE, {PHASE: "Running"}, True),
        ("Pod", SIZE, {PHASE: "Succeeded"}, False),
        (CLAIM, SIZE, {}, False),
        (CLAIM, ("spec", "resources", "requests"), {}, True),
        ("Site", PHASE, {PHASE: "old"}, True),
        ("Site", PHASE, {PHASE: "other"}, False),
        ("Site", ("metadata", "finalizers"), {}, True),
        ("Site", ("metadata", "labels", "a"), {}, False),
    ],
)
def test_a_field_must_follow_the_spec_unless_it_cannot_or_is_a_record(kind, path, before, expected):
    assert matters(difference(kind, path), source(kind, before)) == expected


def test_the_time_of_a_restart_does_not_matter():
    assert not matters(difference("Deployment", SIZE, actual="<time>"), source("Deployment", {}))


@pytest.mark.parametrize(
    ("expected", "before", "changed", "is_kept"),
    [
        ("new", {SIZE: "old"}, "spec.tier=1", True),
        ("new", {SIZE: "other"}, "spec.tier=1", False),
        ("new", {}, "spec.tier=1", False),
        (None, {SIZE: "old"}, "spec.tier=1", False),
        (None, {SIZE: "old"}, "spec.size.unit=1", True),
    ],
)
def test_a_default_that_the_old_spec_has_left_is_recognized(expected, before, changed, is_kept):
    found = difference("Site", SIZE, expected=expected)
    assert is_old_default(found, source("Site", before), Change.parse(changed)) == is_kept
