"""What looks like a missing right, an excuse, an alarm or a child to restore, but is none."""

import pytest

from podling.tools.explore.comparing import children
from podling.tools.explore.observing import excuses, fields, signals
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.planning.spec_changes import Change, of_object
from podling.tools.explore.trying.complaints import Refusal
from tests.podling.tools.explore.observations import site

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
        ("Deployment", {("spec", "replicas"): 0}, True),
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


@pytest.mark.parametrize(
    ("path", "count"), [("phase", 1), ("backup.phase", 0), ("color", 0), ("backup.lastError", 1)]
)
def test_only_a_summary_or_an_error_field_is_a_signal(path, count):
    assert len(list(signals.of(Key.of(site()), {("status", *path.split(".")): "Failed"}))) == count


@pytest.mark.parametrize("path", ["spec.ref.name", "metadata.ownerReferences.[0].apiVersion"])
def test_a_child_that_changes_otherwise_was_not_taken(path):
    child, first, second = (Key.of(site(name)) for name in ("child", "first", "second"))
    before, after = ({child: {tuple(path.split(".")): value}} for value in "ab")
    assert not children.takeover_differences(before, after, first, second)


def test_the_census_adds_up_the_children_of_a_kind():
    made = {Key("Deployment", "apps", "default", name): {fields.READY[0]: 2} for name in "ab"}
    assert children.count_by_kind(made) == {"Deployment": 2, "Ready pod of a Deployment": 4}


def test_only_services_with_the_same_selector_in_one_namespace_collide():
    def selecting(kind="Service", namespace="a", **selector):
        values = fields.of(site(spec={"selector": selector} if selector else {}))
        return children.selectors({Key(kind, "", namespace, "web"): values}).keys()

    own = selecting(app="a")
    assert own & selecting(app="a")
    assert not own & (selecting(app="b") | selecting(namespace="b", app="a"))
    assert not selecting() | selecting("Deployment", app="a")


def test_the_data_of_a_child_is_edited_and_its_metadata_is_not():
    values = {("metadata", "labels", "a"): "1", ("data", "a"): "1"}
    assert list(children.editable_paths(Key("ConfigMap", "", "default", "a"), values, {})) == [
        ("data", "a")
    ]


@pytest.mark.parametrize("value", [False, True])
def test_a_change_differs_from_what_the_sample_has(value):
    schema = {
        "properties": {"spec": {"type": "object", "properties": {"tls": {"type": "boolean"}}}}
    }
    assert [each.value for each in of_object(schema, site(spec={"tls": value}))] == [not value]
