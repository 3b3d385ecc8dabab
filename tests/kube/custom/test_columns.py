"""JSONPath, and the cells that `kubectl get` shows."""

from typing import Any

import pytest

from podling.kube.custom import columns, subresources
from podling.kube.custom.json_path import JsonPath, JsonPathError

_OBJECT = {
    "metadata": {"name": "a", "labels": {"app.io/name": "web", "tier": "x"}},
    "spec": {"ports": [{"name": "a", "n": 1}, {"name": "b", "n": 2}, {"name": "c", "n": 3}]},
    "status": {"conditions": [{"type": "Ready", "status": "True"}, {"type": "Other"}]},
}


@pytest.mark.parametrize(
    ("path", "found"),
    [
        (".metadata.name", ["a"]),
        (".metadata.labels.app\\.io/name", ["web"]),
        (".metadata.labels['tier']", ["x"]),
        (".metadata.labels['app\\.io/name']", ["web"]),
        (".spec.ports[0].name", ["a"]),
        (".spec.ports[-1].name", ["c"]),
        (".spec.ports[1:].name", ["b", "c"]),
        (".spec.ports[*].n", [1, 2, 3]),
        (".spec.ports[::2].n", [1, 3]),
        (".spec.ports[0,2].n", [1, 3]),
        (".spec.ports[?(@.n>1)].name", ["b", "c"]),
        ('.status.conditions[?(@.type=="Ready")].status', ["True"]),
        (".status.conditions[?(@.type=='Ready')].status", ["True"]),
        (".status.conditions[?(@.status)].type", ["Ready"]),
        (".spec..n", [1, 2, 3]),
        (".spec.nothing.here", []),
        (".metadata.labels.*", ["web", "x"]),
    ],
)
def test_paths_lead_where_kubectl_goes(path: str, found: list[Any]) -> None:
    assert JsonPath(path).find(_OBJECT) == found


@pytest.mark.parametrize("path", [".a[", ".a[x]", ".a[?(@.b ~ 1)]", "{"])
def test_malformed_paths_are_refused(path: str) -> None:
    with pytest.raises(JsonPathError):
        JsonPath(path)


def test_a_list_is_needed_for_an_index() -> None:
    with pytest.raises(JsonPathError):
        JsonPath(".metadata[0]").find(_OBJECT)
    with pytest.raises(JsonPathError, match="out of bounds"):
        JsonPath(".spec.ports[9]").find(_OBJECT)


def _age(timestamp: str) -> str:
    if timestamp != "2026-01-01T00:00:00Z":
        raise ValueError(timestamp)
    return "5m"


@pytest.mark.parametrize(
    ("kind", "value", "cell"),
    [
        ("string", "a", "a"),
        ("string", 3, "3"),
        ("string", 2.0, "2"),
        ("string", True, "true"),
        ("string", ["a", {"c": 1, "b": 2}], '["a",{"b":2,"c":1}]'),
        ("integer", 3, 3),
        ("integer", 3.7, 3),
        ("integer", "3", None),
        ("integer", True, None),
        ("number", 1.5, 1.5),
        ("boolean", False, False),
        ("boolean", "no", None),
        ("date", "2026-01-01T00:00:00Z", "5m"),
        ("date", "yesterday", "<invalid>"),
        ("date", 5, None),
    ],
)
def test_cells_have_the_columns_type(kind: str, value: Any, cell: Any) -> None:
    column = columns.Column({"name": "C", "type": kind, "jsonPath": ".v"})
    found = column.cell({"v": value}, _age)
    assert (found, type(found)) == (cell, type(cell))
    assert column.cell({}, _age) is None


def test_a_column_is_described_by_its_path() -> None:
    column = columns.Column({"name": "C", "type": "string", "jsonPath": ".v", "priority": 1})
    text = "Custom resource definition column (in JSONPath format): .v"
    defined = {"name": "C", "type": "string", "format": "", "priority": 1, "description": text}
    assert column.definition == defined


def test_without_columns_the_age_is_shown() -> None:
    assert [column.definition["name"] for column in columns.columns_of({})] == ["Age"]


_PATHS = {
    "specReplicasPath": ".spec.size",
    "statusReplicasPath": ".status.size",
    "labelSelectorPath": ".status.selector",
}


def test_a_scale_is_read_from_where_the_definition_says() -> None:
    metadata = {"name": "a", "namespace": "b", "uid": "u", "resourceVersion": "1"}
    obj = {
        "metadata": {**metadata, "labels": {}},
        "spec": {"size": 3},
        "status": {"selector": "a=b"},
    }
    assert subresources.scale_of(obj, _PATHS) == {
        "apiVersion": "autoscaling/v1",
        "kind": "Scale",
        "metadata": metadata,
        "spec": {"replicas": 3},
        "status": {"replicas": 0, "selector": "a=b"},
    }


def test_scaling_changes_a_copy() -> None:
    obj = {"spec": {"size": 3, "other": 1}}
    assert subresources.set_replicas(obj, _PATHS, 5) == {"spec": {"size": 5, "other": 1}}
    assert subresources.set_replicas({}, _PATHS, 5) == {"spec": {"size": 5}}
    assert obj["spec"]["size"] == 3


def test_replicas_that_cannot_be_scaled_are_errors() -> None:
    obj = {"spec": {"size": -1}, "status": {"size": 2**31, "selector": 5}}
    errors = [str(error) for error in subresources.scale_violations(obj, _PATHS, spec=True)]
    assert errors[0] == ".spec.size: Invalid value: -1: should be a non-negative integer"
    assert errors[1].endswith("should be less than or equal to 2147483647")
    assert errors[2].endswith(
        ".status.selector accessor error: 5 is of the type int64, expected string"
    )
    assert len(subresources.scale_violations(obj, _PATHS, spec=False)) == 2
    with pytest.raises(subresources.ScaleError):
        subresources.scale_of({"spec": "x"}, _PATHS)
    assert subresources.scale_violations({"spec": None}, _PATHS, spec=True) == []


def test_selectable_fields_are_paths() -> None:
    fields = subresources.selectable_fields([{"jsonPath": ".spec.color"}])
    assert fields == {"spec.color": ("spec", "color")}
