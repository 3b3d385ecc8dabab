"""Upstream's table (`TestValidateCustomResource` of apiextensions-apiserver), and what it lacks."""

from typing import Any

import pytest

from podling.kube.custom import values
from podling.kube.custom.structural import compile_schema

_ONE_OF_TWO = {"anyOf": [{"type": "integer"}, {"type": "string"}]}
_MIN_SIZE = '<nil>: Invalid value: "": Checked value must be of type'


def _errors(field: dict[str, Any], value: Any, old: Any = None) -> set[str]:
    """Of an object whose only field has that schema."""
    node = compile_schema({"type": "object", "properties": {"field": field}})
    was = None if old is None else {"field": old}
    return {str(error) for error in values.validate(node, {"field": value}, was)}


def _type(expected: str, found: str) -> str:
    return f'field: Invalid value: "{found}": field in body must be of type {expected}: "{found}"'


@pytest.mark.parametrize(
    ("schema", "good"),
    [
        ({"type": "object"}, [{}, {"any": 1}]),
        ({"type": "object", "nullable": True}, [{}, None]),
        ({"nullable": True}, [{}, None, "foo", 42, True, 1.2, []]),
        ({"type": "integer"}, [42, 42.0, -(2**63), 2**63 - 1]),
        ({"type": "integer", "format": "int32"}, [-(2**31), 2**31 - 1]),
        ({"type": "number", "format": "float"}, [0, 1.5, 3.4028234663852886e38]),
        ({"type": "number", "multipleOf": 0.1}, [0.3, 1.7, 2]),
        ({"x-kubernetes-int-or-string": True}, [42, "foo"]),
        ({"x-kubernetes-int-or-string": True, "nullable": True, **_ONE_OF_TWO}, [42, "foo", None]),
        ({"x-kubernetes-int-or-string": True, "allOf": [_ONE_OF_TWO]}, [42, "foo"]),
        ({"type": "string", "format": "date-time"}, ["2026-01-01T00:00:00Z"]),
        ({"type": "string", "format": "no-such-format"}, ["anything"]),
        ({"type": "string", "maxLength": 2}, ["éé"]),
        ({"type": "number", "enum": [1, 2.5]}, [1, 1.0, 2.5]),
    ],
)
def test_values_that_keep_to_their_schema(schema: dict[str, Any], good: list[Any]) -> None:
    for value in good:
        assert _errors(schema, value) == set(), value


@pytest.mark.parametrize(
    ("schema", "value", "errors"),
    [
        ({"type": "object"}, "foo", {_type("object", "string")}),
        ({"type": "object"}, 42, {_type("object", "integer")}),
        ({"type": "object"}, True, {_type("object", "boolean")}),
        ({"type": "object"}, 1.2, {_type("object", "number")}),
        ({"type": "object"}, [], {_type("object", "array")}),
        ({"type": "object"}, None, {_type("object", "null")}),
        ({"x-kubernetes-int-or-string": True}, None, {_type("integer,string", "null")}),
        (
            {"x-kubernetes-int-or-string": True, **_ONE_OF_TWO},
            1.2,
            {
                '<nil>: Invalid value: "": "field" must validate at least one schema (anyOf)',
                _type("integer,string", "number"),
                _type("integer", "number"),
                f"{_MIN_SIZE} integer (default format) in field",
            },
        ),
        (
            {"x-kubernetes-int-or-string": True, "allOf": [_ONE_OF_TWO]},
            True,
            {
                '<nil>: Invalid value: "": "field" must validate all the schemas (allOf). '
                "None validated",
                '<nil>: Invalid value: "": "field" must validate at least one schema (anyOf)',
                _type("integer,string", "boolean"),
                _type("integer", "boolean"),
            },
        ),
        ({"type": "object", "required": ["a"]}, {}, {"field.a: Required value"}),
        (
            {"type": "integer", "enum": [1, 2]},
            "x",
            {
                _type("integer", "string"),
                'field: Unsupported value: "x": supported values: "1", "2"',
            },
        ),
        (
            {"type": "string", "enum": ["a", "b"]},
            True,
            {
                _type("string", "boolean"),
                'field: Unsupported value: true: supported values: "a", "b"',
            },
        ),
        (
            {"type": "object", "maxProperties": 2},
            {"a": 1, "b": 1, "c": 1},
            {"field: Too many: 3: must have at most 2 items"},
        ),
        (
            {"type": "array", "maxItems": 2},
            [1, 2, 3],
            {"field: Too many: 3: must have at most 2 items"},
        ),
        (
            {"type": "string", "maxLength": 2},
            "abc",
            {"field: Too long: may not be more than 2 bytes"},
        ),
        (
            {"type": "array", "minItems": 2},
            [1],
            {"field: Invalid value: 1: field in body should have at least 2 items"},
        ),
        (
            {"type": "object", "minProperties": 1},
            {},
            {"field: Invalid value: 0: field in body should have at least 1 properties"},
        ),
        (
            {"type": "string", "minLength": 1},
            "",
            {'field: Invalid value: "": field in body should be at least 1 chars long'},
        ),
        (
            {"type": "string", "pattern": "^a+$"},
            "b",
            {"field: Invalid value: \"b\": field in body should match '^a+$'"},
        ),
        (
            {"type": "string", "format": "k8s-short-name"},
            "a-",
            {'field: Invalid value: "a-": field in body must be of type k8s-short-name: "a-"'},
        ),
        (
            {"type": "integer", "maximum": 10},
            11,
            {"field: Invalid value: 11: field in body should be less than or equal to 10"},
        ),
        (
            {"type": "integer", "minimum": 0},
            -1,
            {"field: Invalid value: -1: field in body should be greater than or equal to 0"},
        ),
        (
            {"type": "number", "minimum": 0.5, "exclusiveMinimum": True},
            0.5,
            {"field: Invalid value: 0.5: field in body should be greater than 0.5"},
        ),
        (
            {"type": "integer", "multipleOf": 3},
            10,
            {"field: Invalid value: 10: field in body should be a multiple of 3"},
        ),
        (
            {"type": "integer", "format": "int32"},
            2**31,
            {f"{_MIN_SIZE} integer with format int32 in field"},
        ),
        (
            {"type": "integer", "format": "int64"},
            1.1 * 2**63,
            {_type("int64", "float64"), f"{_MIN_SIZE} integer with format int64 in field"},
        ),
        (
            {"type": "number", "format": "float"},
            3.5e38,
            {f"{_MIN_SIZE} number with format float in field"},
        ),
        (
            {"type": "object", "oneOf": [{"required": ["a"]}, {"required": ["b"]}]},
            {"a": 1, "b": 1},
            {
                '<nil>: Invalid value: "": "field" must validate one and only one schema (oneOf). '
                "Found 2 valid alternatives"
            },
        ),
        (
            {"type": "object", "not": {"required": ["a"]}},
            {"a": 1},
            {'<nil>: Invalid value: "": "field" must not validate the schema (not)'},
        ),
    ],
)
def test_errors_are_worded_as_upstream_words_them(
    schema: dict[str, Any], value: Any, errors: set[str]
) -> None:
    assert _errors(schema, value) == errors


def test_the_closest_of_several_alternatives_is_shown() -> None:
    alternatives = [
        {"properties": {"kind": {"enum": ["a"]}}, "required": ["kind", "size"]},
        {"properties": {"kind": {"enum": ["b"]}, "size": {"maximum": 3}}, "required": ["kind"]},
    ]
    properties = {"kind": {"type": "string"}, "size": {"type": "integer"}}
    schema = {"type": "object", "properties": properties, "anyOf": alternatives}
    assert "field.size: Invalid value: 4: field.size in body should be less than or equal to 3" in (
        _errors(schema, {"kind": "b", "size": 4})
    )


def test_an_update_may_leave_wrong_what_was_wrong() -> None:
    item = {"type": "object", "properties": {"name": {"type": "string"}, "n": {"maximum": 1}}}
    by_name = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    properties = {
        "size": {"type": "integer", "maximum": 3},
        "map": {"type": "array", "items": item, **by_name},
        "plain": {"type": "array", "items": item},
    }
    schema = {"type": "object", "properties": properties}
    old = {"size": 5, "map": [{"name": "a", "n": 2}, {"name": "b", "n": 2}]}

    assert _errors(schema, old, old) == set()
    assert _errors(schema, {**old, "other": 1}, old) == set()
    assert _errors(schema, {**old, "size": 6}, old) == {
        "field.size: Invalid value: 6: field.size in body should be less than or equal to 3"
    }
    # Items of a map are known by their keys, those of other lists are not.
    assert _errors(schema, {"map": [*reversed(old["map"]), {"name": "c"}]}, old) == set()
    was = {"plain": [{"name": "a", "n": 2}]}
    assert len(_errors(schema, {"plain": [{"name": "a", "n": 2}, {"name": "b"}]}, was)) == 1


def test_a_part_of_an_object_is_named_by_its_field() -> None:
    node = compile_schema({"type": "object", "properties": {"replicas": {"type": "integer"}}})
    (error,) = values.validate(node, {"replicas": "x"}, field="status")
    assert error.field == "status.replicas"
    assert error.message.endswith('replicas in body must be of type integer: "string"')


def test_many_wrong_values_do_not_each_list_a_long_enum() -> None:
    choices = [f"v{number}" for number in range(20_000)]
    wrong = [f"w{number}" for number in range(20_000)]

    errors = _errors({"type": "array", "items": {"enum": choices}}, choices + wrong)

    assert len(errors) == len(wrong)
    assert sum("supported values" in error for error in errors) == 5


def test_the_items_of_a_long_map_list_find_their_old_values() -> None:
    item = {"type": "object", "properties": {"size": {"type": "integer", "maximum": 1}}}
    schema = {"type": "array", "items": item}
    schema |= {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    old = [{"name": str(number), "size": 2} for number in range(30_000)]

    (error,) = _errors(schema, [{"name": "new", "size": 2}, *reversed(old)], old)

    assert error.startswith("field[0].size")
