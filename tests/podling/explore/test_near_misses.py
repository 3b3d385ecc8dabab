"""What looks like a missing right, an excuse, an alarm or a child to restore, but is none."""

import pytest

from podling.explore.comparing import children
from podling.explore.observing import excuses, signals
from podling.explore.observing.fields import Key
from podling.explore.planning.spec_changes import Change
from podling.explore.trying.complaints import Refusal

PHASE = "status", "phase"


@pytest.mark.parametrize(
    ("code", "message", "lacks_right"),
    [
        (403, 'User "a" cannot create resource "pods"', True),
        (403, 'user "a" is attempting to grant RBAC permissions not currently held', True),
        (403, "exceeded quota", False),
        (400, 'the webhook says that it cannot create resource "pods"', False),
    ],
)
def test_only_a_refusal_by_rbac_is_a_missing_right(code, message, lacks_right):
    assert Refusal("create", "pods", code, message, 1).lacks_right == lacks_right


@pytest.mark.parametrize(
    ("kind", "values", "is_restorable"),
    [
        ("Pod", {PHASE: "Running"}, True),
        ("Pod", {PHASE: "Succeeded"}, False),
        ("ReplicaSet", {("spec", "replicas"): 1}, True),
        ("ReplicaSet", {("spec", "replicas"): 0}, False),
        ("ControllerRevision", {}, False),
        ("PersistentVolumeClaim", {}, False),
        ("Job", {}, False),
    ],
)
def test_data_finished_work_and_revisions_need_not_be_restored(kind, values, is_restorable):
    assert children.is_restorable(Key(kind, "", "default", "a"), values) == is_restorable


@pytest.mark.parametrize(("field", "is_excused"), [("annotations", True), ("labels", False)])
def test_a_label_is_never_mere_history(field, is_excused):
    path = "metadata", field, "last-action"
    assert excuses.by_name(path, {path: "create"}, {path: "update"}) == is_excused


@pytest.mark.parametrize(("group", "alarms"), [("example.com", [True]), ("", [])])
def test_the_status_of_a_built_in_object_is_not_the_word_of_the_operator(group, alarms):
    found = signals.of(Key("Pod", group, "default", "a"), {PHASE: "Failed"})
    assert [each.is_alarm for each in found] == alarms


@pytest.mark.parametrize(
    ("change", "is_one_way"),
    [('version="2"', True), ('storage="2Gi"', True), ('memory="2Gi"', False), ("size=2", False)],
)
def test_only_an_upgrade_and_a_larger_volume_are_not_changed_back(change, is_one_way):
    assert Change.parse(f"spec.{change}").is_one_way == is_one_way
