"""Upstream's tables of `pruning` and `defaulting`, merged."""

import copy
import json
from typing import Any

import pytest

from podling.kube.custom import pruning
from podling.kube.custom.structural import compile_schema

_OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_KNOWN = {"type": "object", "properties": {"a": {"type": "object"}}}
_RESOURCE = {"type": "object", "x-kubernetes-embedded-resource": True}


def _object(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties}


@pytest.mark.parametrize(
    ("schema", "obj", "pruned", "unknown"),
    [
        pytest.param(
            _object(known=_KNOWN, list={"type": "array", "items": _KNOWN}),
            {"known": {"b": 1}, "list": [{"a": {}}, {"b": 1, "c": 1}], "other": {"a": 1}},
            {"known": {}, "list": [{"a": {}}, {}]},
            ["known.b", "list[1].b", "list[1].c", "other"],
            id="objects and lists",
        ),
        pytest.param(
            _object(open={**_OPEN, "properties": {"closed": _KNOWN}}),
            {"open": {"x": {"y": 1}, "closed": {"b": 1}}},
            {"open": {"x": {"y": 1}, "closed": {}}},
            ["open.closed.b"],
            id="fields that are known are pruned where unknown ones are kept",
        ),
        pytest.param(
            _object(map={"type": "object", "additionalProperties": _KNOWN}),
            {"map": {"any": {"a": {}, "b": 1}}},
            {"map": {"any": {"a": {}}}},
            ["map.any.b"],
            id="maps",
        ),
        pytest.param(
            _object(map={"type": "object", "additionalProperties": True}),
            {"map": {"any": 1, "other": {"a": 1}}},
            {"map": {"any": 1, "other": {}}},
            ["map.other.a"],
            id="maps of anything keep no objects",
        ),
        pytest.param(
            _object(
                list={"type": "array", "items": _KNOWN, **{k: _OPEN[k] for k in list(_OPEN)[1:]}}
            ),
            {"list": [{"b": 1, "a": {"c": 1}}]},
            {"list": [{"b": 1, "a": {}}]},
            ["list[0].a.c"],
            id="lists that keep unknown fields of their items",
        ),
        pytest.param(
            _object(inner={**_RESOURCE, "properties": {"spec": _KNOWN}}),
            {
                "inner": {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "metadata": {"name": "a", "colour": "red"},
                    "spec": {"b": 1},
                    "status": {},
                }
            },
            {"inner": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {}}},
            ["inner.spec.b", "inner.status", "inner.metadata.colour"],
            id="resources inside have metadata",
        ),
        pytest.param(
            _object(
                gone={"type": "string"},
                nullable={"type": "string", "nullable": True},
                defaulted={"type": "string", "default": "x"},
            ),
            {"gone": None, "nullable": None, "defaulted": None},
            {"nullable": None, "defaulted": None},
            [],
            id="nulls",
        ),
    ],
)
def test_what_a_schema_does_not_know_is_dropped(
    schema: dict[str, Any], obj: dict[str, Any], pruned: dict[str, Any], unknown: list[str]
) -> None:
    own = {"apiVersion": "example.com/v1", "kind": "Test", "metadata": {"name": "a", "x": 1}}
    given = {**own, **copy.deepcopy(obj)}
    assert pruning.prune(compile_schema(schema), given) == unknown
    assert given == {**own, **pruned}


_AB = _object(a={"default": "A"}, b={"default": "B"})


@pytest.mark.parametrize(
    ("schema", "value", "defaulted"),
    [
        ({"default": "foo"}, 4, 4),
        ({"items": {"default": "foo"}}, [1, 2], [1, 2]),
        ({"items": _AB}, [{"a": 1}, {}], [{"a": 1, "b": "B"}, {"a": "A", "b": "B"}]),
        ({"additionalProperties": _AB}, {"x": {"a": 1}}, {"x": {"a": 1, "b": "B"}}),
        (_object(x={"default": {}, **_AB}), {}, {"x": {"a": "A", "b": "B"}}),
        (_object(x=_AB), {}, {}),
        (_AB, {"a": 0, "b": ""}, {"a": 0, "b": ""}),
        (_AB, {"a": None, "b": []}, {"a": "A", "b": []}),
        (_object(a={"default": "A", "nullable": True}), {"a": None}, {"a": None}),
        ({"items": {"default": "A"}}, [None], ["A"]),
        ({"items": _AB}, [None], [None]),
        ({"additionalProperties": {"default": "A"}}, {"a": None}, {"a": "A"}),
        ({"additionalProperties": {"default": "A", "nullable": True}}, {"a": None}, {"a": None}),
        ({"additionalProperties": True}, {"a": None}, {"a": None}),
    ],
)
def test_defaults_fill_what_is_missing(schema: dict[str, Any], value: Any, defaulted: Any) -> None:
    pruning.default(compile_schema(schema), value)
    assert value == defaulted


def test_what_is_filled_in_belongs_to_the_object() -> None:
    node = compile_schema(_object(list={"type": "array", "default": [{}], "items": _OPEN}))
    first: dict[str, Any] = {}
    pruning.default(node, first)
    first["list"][0]["changed"] = True
    second: dict[str, Any] = {}
    pruning.default(node, second)
    assert second == {"list": [{}]}


@pytest.mark.parametrize(
    "items",
    [{"type": "string", "default": "x" * 100}, {"properties": {"a": {"default": "x" * 100}}}],
)
def test_defaults_stop_at_a_limit(items: dict[str, Any]) -> None:
    node = compile_schema({"type": "array", "items": items})
    empty = "null" if "default" in items else "{}"

    pruning.default(node, json.loads(f"[{','.join([empty] * 9)}]"), 1000)
    with pytest.raises(pruning.TooManyDefaults):
        pruning.default(node, json.loads(f"[{','.join([empty] * 12)}]"), 1000)
