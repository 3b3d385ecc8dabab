"""Whether a difference in one field counts against an operator."""

import pytest

from podling.tools.explore.observing import excuses, fields, signals
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.ignoring import Ignored
from tests.podling.tools.explore.observations import site


def is_excused(field, *values, beside=({}, {})):
    path = tuple(field.split())
    sides = [
        rest | ({} if value is None else {path: value})
        for value, rest in zip(values, beside, strict=True)
    ]
    return excuses.by_structure(path, *sides) or excuses.by_name(path, *sides)


@pytest.mark.parametrize(
    "field",
    [
        "spec nodeName",
        "spec healthCheckNodePort",
        "metadata annotations volume.kubernetes.io/selected-node",
        "status loadBalancer ingress [0] ip",
    ],
)
def test_what_the_cluster_allocates_may_differ_but_not_be_absent(field):
    assert is_excused(field, "a", "b")
    assert not is_excused(field, None, "b")
    assert not is_excused(field, "a", None)


@pytest.mark.parametrize(
    ("field", "expected", "actual", "passes"),
    [
        ("spec template metadata annotations restartedAt", None, "<time>", True),
        ("spec template metadata annotations restartedAt", "<time>", None, False),
        ("spec startAt", None, "<time>", False),
        ("status observedGeneration", "<outdated>", "<current>", True),
        ("status observedGeneration", "<outdated>", None, False),
        ("status updates", 1, 2, True),
        ("status errors", None, "no disk", False),
        ("status lastBackup", "<time>", None, True),
        ("status lastBackup", "a", "b", False),
        ("status topics [events] size", 1, 2, False),
    ],
)
def test_a_record_of_the_way_may_differ_and_a_result_may_not(field, expected, actual, passes):
    assert is_excused(field, expected, actual) == passes


@pytest.mark.parametrize(
    ("field", "status", "passes"),
    [("message", "True", True), ("message", "False", False), ("severity", "True", False)],
)
def test_only_the_wording_of_a_condition_with_the_same_status_may_differ(field, status, passes):
    beside = [{("status", "conditions", "[Ready]", "status"): each} for each in ("True", status)]
    assert is_excused(f"status conditions [Ready] {field}", "a", "b", beside=beside) == passes


def test_only_the_annotations_that_tools_keep_for_themselves_are_dropped():
    annotations = {
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "deployment.kubernetes.io/revision": "2",
        "deprecated.daemonset.template.generation": "2",
        "handled": '{"spec":{}}',
        "own": "a",
    }
    obj = site(metadata={"annotations": annotations}, data={"a": '{"spec":{}}'})
    assert set(fields.of(obj)) == {("metadata", "annotations", "own"), ("data", "a")}


@pytest.mark.parametrize(
    ("name", "items"),
    [
        *((name, ["a", "b"]) for name in ("nameservers", "searches", "ipFamilies")),
        ("env", [{"name": "A"}, {"name": "B", "value": "$(A)"}]),
    ],
)
def test_an_order_with_a_meaning_counts_at_any_depth(name, items):
    one, other = (fields.of(site(spec={"a": {name: each}})) for each in (items, items[::-1]))
    assert one != other


def test_an_empty_list_is_the_same_as_none():
    assert fields.of(site(spec={"args": []})) == fields.of(site())


@pytest.mark.parametrize(
    ("rule", "is_ignored"),
    [("policies", True), ("Policy/a:spec", True), ("Site", False), ("Policy:status", False)],
)
def test_a_rule_ignores_only_the_kind_and_field_that_it_names(rule, is_ignored):
    assert Ignored([rule]).has_place(Key("Policy", "", "", "a"), ("spec", "size")) == is_ignored


def test_only_a_status_gives_signals_and_only_a_false_condition_has_its_reason():
    conditions = [
        {"type": "Ready", "status": "False", "reason": "NoDisk"},
        {"type": "Synced", "status": "True", "reason": "Updated"},
    ]
    status = {"state": "Error", "db": {"status": "Failed", "conditions": conditions}}
    obj = site(spec={"onError": "stop"}, status=status)
    assert dict(signals.of(Key.of(obj), fields.of(obj))) == {
        "Site has status.state: Error": True,
        "Site has status.db.conditions[Ready].status: False (NoDisk)": True,
        "Site has status.db.conditions[Synced].status: True": False,
    }
