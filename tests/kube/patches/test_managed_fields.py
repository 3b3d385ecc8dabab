"""Ownership as its documentation tells it: who gets, keeps and loses which fields."""

import copy
from collections.abc import Mapping
from typing import Any

import pytest

from podling.kube import schema_table
from podling.kube.objects.errors import BadRequest, Conflict
from podling.kube.patches import field_sets, managed_fields
from podling.kube.patches.apply_conflicts import ApplyConflict
from podling.kube.patches.granular import Schema
from tests.kube.patches.widgets import WIDGET, widget

Object = dict[str, Any]
NOW, LATER = "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"
DEPLOYMENT = Schema("io.k8s.api.apps.v1.Deployment", schema_table.find)


def apply(live: Object | None, spec: Object, manager: str, now: str = NOW, **more: Any) -> Object:
    return managed_fields.apply(live, widget(spec or None), WIDGET, manager, now, **more)


def update(old: Object | None, new: Object, manager: str, now: str = NOW, **more: Any) -> Object:
    return managed_fields.update(old, new, WIDGET, manager, now, **more)


def with_spec(live: Object, **spec: Any) -> Object:
    """The object with other values in its spec, as a client that read it would write it."""
    new = copy.deepcopy(live)
    new["spec"].update(spec)
    return new


def owned(obj: Mapping[str, Any]) -> dict[str, list[str]]:
    """The paths of every manager, `name/subresource` where there is one, `name!` if it applies."""
    result = {}
    for entry in obj["metadata"].get("managedFields", ()):
        name = entry["manager"] + ("!" if entry["operation"] == "Apply" else "")
        name += f"/{entry['subresource']}" if "subresource" in entry else ""
        result[name] = list(field_sets.paths(entry["fieldsV1"]))
    return result


def test_who_creates_an_object_owns_all_of_it() -> None:
    created = update(None, widget({"size": 1}, labels={"a": "1"}), "me")
    assert created["metadata"]["managedFields"] == [
        {
            "manager": "me",
            "operation": "Update",
            "apiVersion": "example.com/v1",
            "time": NOW,
            "fieldsType": "FieldsV1",
            "fieldsV1": {
                "f:metadata": {"f:labels": {".": {}, "f:a": {}}},
                "f:spec": {".": {}, "f:size": {}},
            },
        }
    ]


def test_an_update_takes_what_it_changes() -> None:
    created = update(None, widget({"size": 1, "color": "x"}), "creator")
    changed = update(created, with_spec(created, size=2), "scaler", LATER)
    assert owned(changed) == {"creator": [".spec", ".spec.color"], "scaler": [".spec.size"]}
    times = [entry["time"] for entry in changed["metadata"]["managedFields"]]
    assert times == [NOW, LATER]


def test_what_is_removed_has_no_owner() -> None:
    created = update(None, widget({"size": 1, "parts": [{"name": "a"}]}), "creator")
    shrunk = copy.deepcopy(created)
    del shrunk["spec"]["parts"]
    assert owned(update(created, shrunk, "other")) == {"creator": [".spec", ".spec.size"]}


def test_an_update_that_changes_nothing_gives_the_live_object() -> None:
    created = update(None, widget({"size": 1}), "creator")
    assert update(created, copy.deepcopy(created), "other", LATER) == created
    unaware = copy.deepcopy(created)
    del unaware["metadata"]["managedFields"]
    assert update(created, unaware, "other", LATER) == created


def test_a_write_that_is_undone_later_leaves_no_trace() -> None:
    created = update(None, widget({"size": 1}), "me")
    written = update(created, with_spec(created, size=2), "me", LATER)
    assert managed_fields.settled(created, written) is written
    undone = with_spec(written, size=1)
    assert undone != created
    assert managed_fields.settled(created, undone) is created
    taken = with_spec(update(created, with_spec(created, size=2), "other"), size=1)
    assert managed_fields.settled(created, taken) is taken


def test_a_subresource_has_managers_of_its_own() -> None:
    created = update(None, widget({"size": 1}), "me")
    new = {**created, "status": {"size": 1}}
    reset = field_sets.field_set("spec")
    written = update(created, new, "me", subresource="status", reset=reset)
    assert owned(written) == {
        "me": [".spec", ".spec.size"],
        "me/status": [".status", ".status.size"],
    }


def test_reset_fields_are_never_owned() -> None:
    reset = field_sets.field_set("status")
    new = widget({"size": 1}, status={"size": 1})
    assert owned(update(None, new, "me", reset=reset)) == {"me": [".spec", ".spec.size"]}
    applied = managed_fields.apply(None, new, WIDGET, "me", NOW, reset=reset)
    assert owned(applied) == {"me!": [".spec.size"]}


@pytest.mark.parametrize("empty", [[], [{}]])
def test_a_client_can_remove_all_managers(empty: list[Any]) -> None:
    created = update(None, widget({"size": 1}), "me")
    new = with_spec(created, size=2)
    new["metadata"]["managedFields"] = empty
    bare = update(created, new, "me")
    assert "managedFields" not in bare["metadata"]
    # It is tracked again from the next apply on.
    assert "managedFields" not in update(bare, with_spec(bare, size=3), "me")["metadata"]
    assert owned(apply(bare, {"color": "x"}, "applier")) == {
        "applier!": [".spec.color"],
        "before-first-apply": [".spec", ".spec.size"],
    }


def test_a_client_can_write_the_managers_itself() -> None:
    created = update(None, widget({"size": 1}), "me")
    entry = {**created["metadata"]["managedFields"][0], "manager": "you", "operation": "Apply"}
    new = copy.deepcopy(created)
    new["metadata"]["managedFields"] = [entry]
    assert owned(update(created, new, "me")) == {"you!": [".spec", ".spec.size"]}
    new["metadata"]["managedFields"] = [entry, {**entry, "fieldsV1": {"f:spec": {}}}]
    assert owned(update(created, new, "me")) == {"you!": [".spec"]}
    new["metadata"]["managedFields"] = [{**entry, "operation": "Guess"}]
    assert update(created, new, "me") == created
    new["metadata"]["managedFields"] = [entry]
    assert update(created, new, "me", subresource="status") == created


def test_old_updaters_are_joined() -> None:
    live = update(None, widget({"size": 0}), "manager-00", "2026-01-01T00:00:00Z")
    for number in range(1, 13):
        labels = {**live["metadata"].get("labels", {}), f"l{number}": ""}
        new = {**live, "metadata": {**live["metadata"], "labels": labels}}
        live = update(live, new, f"manager-{number:02}", f"2026-01-01T00:00:{number:02}Z")
    entries = live["metadata"]["managedFields"]
    assert [entry["manager"] for entry in entries] == [
        "ancient-changes",
        *(f"manager-{number:02}" for number in range(4, 13)),
    ]
    assert owned(live)["ancient-changes"] == [
        ".spec", ".metadata.labels", ".metadata.labels.l1", ".metadata.labels.l2",
        ".metadata.labels.l3", ".spec.size",
    ]  # fmt: skip
    assert entries[0]["time"] == "2026-01-01T00:00:03Z"


def test_who_applies_owns_what_it_names() -> None:
    applied = apply(None, {"size": 1, "parts": [{"name": "a"}]}, "me")
    assert applied["spec"] == {"size": 1, "parts": [{"name": "a"}]}
    assert owned(applied) == {
        "me!": [".spec.size", '.spec.parts[name="a"]', '.spec.parts[name="a"].name']
    }


def test_applying_again_changes_nothing() -> None:
    applied = apply(None, {"size": 1}, "me")
    assert apply(applied, {"size": 1}, "me", LATER) == applied


def test_applying_the_same_value_shares_it() -> None:
    shared = apply(apply(None, {"size": 1}, "a"), {"size": 1}, "b")
    assert owned(shared) == {"a!": [".spec.size"], "b!": [".spec.size"]}
    left = apply(shared, {}, "a")
    assert left["spec"] == {"size": 1}
    assert owned(left) == {"b!": [".spec.size"]}
    assert "spec" not in apply(left, {"color": "x"}, "b")["spec"]


def test_another_value_is_a_conflict_unless_forced() -> None:
    live = apply(None, {"size": 1, "color": "x"}, "a")
    with pytest.raises(ApplyConflict) as raised:
        apply(live, {"size": 2}, "b")
    assert [conflict.path for conflict in raised.value.conflicts] == [".spec.size"]
    forced = apply(live, {"size": 2}, "b", force=True)
    assert forced["spec"] == {"size": 2, "color": "x"}
    assert owned(forced) == {"a!": [".spec.color"], "b!": [".spec.size"]}


def test_a_managers_own_updates_conflict_with_its_applies() -> None:
    live = update(None, widget({"size": 1}), "me")
    with pytest.raises(ApplyConflict):
        apply(live, {"size": 2}, "me")


def test_what_an_updater_owns_survives_its_removal_from_a_configuration() -> None:
    """How a Deployment's replicas are handed to an autoscaler."""
    live = apply(None, {"size": 1, "color": "x"}, "me")
    scaled = update(live, with_spec(live, size=3), "autoscaler")
    assert apply(scaled, {"color": "x"}, "me")["spec"] == {"size": 3, "color": "x"}


def test_items_of_two_managers_live_side_by_side() -> None:
    live = apply(None, {"parts": [{"name": "a", "size": 1}]}, "a")
    live = apply(live, {"parts": [{"name": "b"}, {"name": "a", "labels": {"x": "1"}}]}, "b")
    assert live["spec"]["parts"] == [
        {"name": "b"},
        {"name": "a", "size": 1, "labels": {"x": "1"}},
    ]
    live = apply(live, {"parts": [{"name": "b"}]}, "b")
    assert live["spec"]["parts"] == [{"name": "b"}, {"name": "a", "size": 1}]


def test_ports_of_a_pod_are_told_apart_by_their_default_protocol() -> None:
    def deployment(*ports: Object) -> Object:
        template = {"spec": {"containers": [{"name": "a", "ports": list(ports)}]}}
        spec = {"template": template}
        metadata = {"name": "d"}
        return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}

    tcp, udp = {"containerPort": 53}, {"containerPort": 53, "protocol": "UDP"}
    live = managed_fields.apply(None, deployment(tcp, udp), DEPLOYMENT, "me", NOW)
    defaulted = deployment({**tcp, "protocol": "TCP"}, udp)
    defaulted["metadata"] = live["metadata"]
    again = managed_fields.apply(defaulted, deployment(tcp, udp), DEPLOYMENT, "me", LATER)
    assert again == defaulted


def test_typed_clients_send_null_for_what_the_server_sets() -> None:
    live = apply(None, {"size": 1}, "me")
    live["metadata"]["creationTimestamp"] = NOW
    config = widget({"size": 1})
    config["metadata"]["creationTimestamp"] = None
    assert managed_fields.apply(live, config, WIDGET, "me", LATER) == live


def test_a_configuration_has_no_managers_of_its_own() -> None:
    config = widget({"size": 1})
    config["metadata"]["managedFields"] = []
    with pytest.raises(BadRequest, match=r"metadata.managedFields must be nil"):
        managed_fields.apply(None, config, WIDGET, "me", NOW)


def test_a_conflict_reads_like_upstreams() -> None:
    live = update(None, widget({"size": 1}), "kubectl")
    with pytest.raises(Conflict) as raised:
        apply(live, {"size": 2}, "me")
    text = 'conflict with "kubectl" using example.com/v1'
    assert raised.value.to_status() == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": f"Apply failed with 1 conflict: {text}: .spec.size",
        "reason": "Conflict",
        "details": {
            "causes": [{"reason": "FieldManagerConflict", "message": text, "field": ".spec.size"}]
        },
        "code": 409,
    }


def test_conflicts_are_listed_by_manager() -> None:
    live = apply(None, {"color": "x"}, "bar")
    live = update(live, with_spec(live, size=1, tags=["a"]), "foo", subresource="scale")
    with pytest.raises(ApplyConflict) as raised:
        apply(live, {"size": 2, "color": "y"}, "me")
    assert raised.value.message == (
        "Apply failed with 2 conflicts: "
        'conflicts with "bar":\n- .spec.color\n'
        'conflicts with "foo" with subresource "scale" using example.com/v1:\n- .spec.size'
    )


def test_managers_of_other_versions_lose_fields_under_the_names_they_know() -> None:
    def convert(obj: Object, version: str) -> tuple[Object, Schema] | None:
        """In v2 the size is the size of the part; v0 is no longer served."""
        if version != "example.com/v2":
            return None
        spec = {"part": {"size": obj["spec"]["size"]}} if "spec" in obj else {}
        return {**obj, "apiVersion": version, "spec": spec}, WIDGET

    live = update(None, widget({"size": 1}), "now")
    (entry,) = live["metadata"]["managedFields"]
    size, renamed = field_sets.field_set("spec.size"), field_sets.field_set("spec.part.size")
    live["metadata"]["managedFields"] = [
        {**entry, "manager": "old", "apiVersion": "example.com/v0", "fieldsV1": size},
        {**entry, "manager": "new", "apiVersion": "example.com/v2", "fieldsV1": renamed},
    ]
    schema = Schema(WIDGET.type_name, WIDGET.find, convert)
    with pytest.raises(ApplyConflict) as raised:
        managed_fields.apply(live, widget({"size": 2}), schema, "me", NOW)
    assert [(one.manager, one.path) for one in raised.value.conflicts] == [
        ("new", ".spec.part.size")
    ]
    written = managed_fields.update(live, with_spec(live, size=2), schema, "me", NOW)
    assert owned(written) == {"me": [".spec.size"]}


def test_a_created_deployment_is_owned_as_upstream_has_it() -> None:
    """Structs that Go always has, such as `spec` and `strategy`, are nobody's."""
    container = {"name": "web", "image": "web:1", "resources": {}, "env": [{"name": "A"}]}
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [container]}}
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template, "strategy": strategy}
    new = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}, "spec": spec}
    created = managed_fields.update(None, {**new, "status": {}}, DEPLOYMENT, "me", NOW)
    (entry,) = created["metadata"]["managedFields"]
    assert entry["fieldsV1"]["f:spec"] == {
        "f:selector": {},
        "f:strategy": {"f:type": {}, "f:rollingUpdate": {".": {}, "f:maxSurge": {}}},
        "f:template": {
            "f:metadata": {"f:labels": {".": {}, "f:a": {}}},
            "f:spec": {
                "f:containers": {
                    'k:{"name":"web"}': {
                        ".": {},
                        "f:name": {},
                        "f:image": {},
                        "f:resources": {},
                        "f:env": {".": {}, 'k:{"name":"A"}': {".": {}, "f:name": {}}},
                    }
                }
            },
        },
    }
    assert entry["fieldsV1"].keys() == {"f:spec"}
