"""What holds for all configurations and managers, whatever they write."""

import contextlib
import copy
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.objects.errors import BadRequest
from podling.kube.patches import applied_check, field_sets, managed_fields
from tests.kube.json_values import VALUES
from tests.kube.patches.widgets import WIDGET, widget

Object = dict[str, Any]
NOW, LATER = "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"

NAMES = st.sampled_from("abc")
SIZES = st.integers(1, 2)
MAPS = st.dictionaries(NAMES, st.sampled_from("12"), max_size=2)
SETS = st.lists(NAMES, min_size=1, max_size=3, unique=True)
PARTS = st.fixed_dictionaries({}, optional={"size": SIZES, "labels": MAPS, "tags": SETS})
NAMED_PARTS = st.dictionaries(NAMES, PARTS, min_size=1, max_size=2).map(
    lambda parts: [{"name": name, **part} for name, part in parts.items()]
)
FIELDS: dict[str, st.SearchStrategy[Any]] = {
    "size": SIZES,
    "part": PARTS,
    "parts": NAMED_PARTS,
    "tags": SETS,
    "args": SETS,
    "labels": MAPS,
    "selector": MAPS,
    "free": st.dictionaries(NAMES, SIZES | st.lists(SIZES) | MAPS, max_size=2),
}
SPECS = st.fixed_dictionaries({}, optional=FIELDS)


def apply(live: Object | None, spec: Object, manager: str, now: str = NOW) -> Object:
    return managed_fields.apply(live, widget(spec), WIDGET, manager, now, force=True)


def fields_of(obj: Object, manager: str) -> set[str]:
    entries = obj["metadata"].get("managedFields", ())
    return {
        path
        for entry in entries
        if entry["manager"] == manager
        for path in field_sets.paths(entry["fieldsV1"])
    }


@given(SPECS, SPECS)
def test_applying_again_changes_nothing(others: Object, spec: Object) -> None:
    live = apply(apply(None, others, "other"), spec, "me")
    before = copy.deepcopy(live)
    assert apply(live, spec, "me", LATER) == before
    assert live == before


@given(SPECS, SPECS)
def test_managers_of_different_fields_never_conflict(one: Object, other: Object) -> None:
    other = {name: value for name, value in other.items() if name not in one}
    live = apply(None, one, "one")
    both = managed_fields.apply(live, widget(other), WIDGET, "other", NOW)
    assert both["spec"] == {**one, **other}
    assert fields_of(both, "one") - {".spec"} == fields_of(live, "one") - {".spec"}


@given(SPECS, SPECS)
def test_force_moves_what_differs(one: Object, other: Object) -> None:
    live = apply(apply(None, one, "one"), other, "other")
    if "size" in one and "size" in other:
        assert live["spec"]["size"] == other["size"]
        assert ".spec.size" in fields_of(live, "other")
        assert (".spec.size" in fields_of(live, "one")) == (one["size"] == other["size"])


@given(SPECS, SPECS)
def test_what_its_only_owner_leaves_out_is_gone(first: Object, second: Object) -> None:
    live = apply(apply(None, first, "me"), second, "me")
    fresh = apply(None, second, "me")
    # Only the order of items may tell of what was there before.
    assert fields_of(live, "me") == fields_of(fresh, "me")
    assert (live["spec"] or {}).keys() == second.keys()


@pytest.mark.ci
@given(SPECS, SPECS, SPECS)
def test_every_result_is_of_its_type_and_every_owned_field_is_there(
    first: Object, second: Object, third: Object
) -> None:
    live = apply(apply(None, first, "a"), second, "b")
    live = managed_fields.update(live, {**live, "spec": third}, WIDGET, "c", NOW)
    live = apply(live, first, "b")
    applied_check.check(live, WIDGET)
    existing = fields_of(managed_fields.update(None, widget(live["spec"]), WIDGET, "x", NOW), "x")
    for manager in "abc":
        assert fields_of(live, manager) <= existing


@given(SPECS, SPECS)
def test_managed_fields_survive_a_client_that_spells_them_anew(one: Object, two: Object) -> None:
    live = apply(apply(None, one, "one"), two, "two")
    for entry in live["metadata"]["managedFields"]:
        assert field_sets.parse(entry["fieldsV1"]) == entry["fieldsV1"]


@given(st.dictionaries(st.sampled_from([*FIELDS, "ports", "byName", "reference"]), VALUES))
def test_whatever_is_applied_is_merged_or_refused(spec: Object) -> None:
    live = apply(None, {"parts": [{"name": "a"}], "free": {"a": 1}, "size": 1}, "other")
    with contextlib.suppress(BadRequest):
        result = apply(live, spec, "me")
        assert apply(result, spec, "me", LATER) == result
