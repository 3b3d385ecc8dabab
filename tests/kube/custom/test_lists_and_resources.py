"""Duplicates in sets and maps, and resources inside of resources."""

from typing import Any

import pytest

from podling.kube.cel.rules import blocked_by
from podling.kube.custom import validation
from podling.kube.custom.structural import compile_schema

_SET = {"type": "array", "x-kubernetes-list-type": "set", "items": {}}
_MAP = {"type": "array", "x-kubernetes-list-type": "map", "items": {"type": "object"}}
_ONE_KEY = {**_MAP, "x-kubernetes-list-map-keys": ["a"]}
_TWO_KEYS = {**_MAP, "x-kubernetes-list-map-keys": ["a", "b"]}
_POD = {"apiVersion": "v1", "kind": "Pod"}


def _errors(field: dict[str, Any], value: Any, old: Any = None) -> list[str]:
    node = compile_schema({"type": "object", "properties": {"f": field}})
    was = None if old is None else {"f": old}
    return [str(error) for error in validation.validate(node, {"f": value}, was)]


@pytest.mark.parametrize(
    ("schema", "items", "errors"),
    [
        (_SET, ["a", "b", 1, 1.0, True, None], []),
        (_SET, ["a", "b", "a", "a"], ['f[2]: Duplicate value: "a"']),
        (_SET, [{"a": 1, "b": 2}, {"b": 2, "a": 1}], ['f[1]: Duplicate value: {"a":1,"b":2}']),
        (_ONE_KEY, [{"a": 1}, {"a": "1"}, {}], []),
        (_ONE_KEY, [{"a": 1, "x": 1}, {"a": 1}], ['f[1]: Duplicate value: {"a":1}']),
        (_ONE_KEY, [{"x": 1}, {"x": 2}], ["f[1]: Duplicate value: {}"]),
        (_TWO_KEYS, [{"a": 1, "b": 1}, {"a": 1, "b": 2}], []),
        (_TWO_KEYS, [{"a": 1}, {"a": 1, "x": 2}], ['f[1]: Duplicate value: {"a":1}']),
        (
            {"type": "object", "additionalProperties": _SET},
            {"key": [1, 1]},
            ["f[key][1]: Duplicate value: 1"],
        ),
    ],
)
def test_sets_and_maps_have_no_duplicates(
    schema: dict[str, Any], items: Any, errors: list[str]
) -> None:
    assert _errors(schema, items) == errors


def test_an_object_with_duplicates_can_still_be_updated() -> None:
    assert _errors(_SET, [1, 1, 2, 2], [1, 1]) == []
    assert _errors(_SET, [1, 1], [1]) == ["f[1]: Duplicate value: 1"]


@pytest.mark.parametrize(
    ("resource", "errors"),
    [
        ({**_POD, "metadata": {"name": "a", "labels": {"a": "b"}}}, []),
        ({}, ["f.apiVersion: Required value", "f.kind: Required value"]),
        (
            {"apiVersion": "a/b/c", "kind": ""},
            [
                'f.apiVersion: Invalid value: "a/b/c": unexpected GroupVersion string: a/b/c',
                'f.kind: Invalid value: "": must not be empty',
            ],
        ),
        (
            {**_POD, "metadata": {"name": "a/b"}},
            ["f.metadata.name: Invalid value: \"a/b\": may not contain '/'"],
        ),
    ],
)
def test_resources_inside_have_a_kind_and_metadata(
    resource: dict[str, Any], errors: list[str]
) -> None:
    embedded = {
        "x-kubernetes-embedded-resource": True,
        "x-kubernetes-preserve-unknown-fields": True,
    }
    assert _errors({"type": "object", **embedded}, resource) == errors


def test_cel_rules_wait_for_objects_of_the_right_form() -> None:
    schema = compile_schema({"type": "object", "required": ["a"], "properties": {}})
    missing = validation.validate(schema, {})
    blocked = blocked_by(missing)
    assert blocked is not None
    assert blocked.field == "<nil>"
    assert blocked_by([]) is None
