"""Checks a server-side apply configuration against its type, with upstream's messages.

Unlike other writes, it may leave out the fields that it does not want to own. But every field in it
must be known, and no list may have duplicate items.
"""

from collections.abc import Iterator
from typing import Any

from podling.kube.objects import meta
from podling.kube.objects.errors import BadRequest
from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, granular
from podling.kube.patches.granular import Schema
from podling.kube.schema_table import Field, Find, Form

_NUMBER, _STRING, _BOOLEAN = (int, float), (str,), (bool,)
_SCALARS = {
    Form.INTEGER: ("numeric (int or float)", _NUMBER),
    Form.NUMBER: ("numeric (int or float)", _NUMBER),
    Form.STRING: ("string", _STRING),
    Form.BYTES: ("string", _STRING),
    Form.BOOLEAN: ("boolean", _BOOLEAN),
}
_OBJECTS = frozenset((Form.STRUCT, Form.MAP, Form.FREE))
_ANY_SCALAR = ("any scalar", (*_NUMBER, *_STRING, *_BOOLEAN))
_GO_TYPES = {
    str: "string", bool: "bool", int: "int64", float: "float64",
    list: "[]interface {}", dict: "map[string]interface {}",
}  # fmt: skip


def check(applied: Object, schema: Schema) -> None:
    """Raise a BadRequest that lists every error. Values are left out, because they may be
    secret.
    """
    detail = mistakes(applied, schema)
    if not detail:
        return
    group, _, version = applied.get("apiVersion", "").rpartition("/")
    raise BadRequest(
        f"failed to create typed patch object ({meta.namespace(applied)}/{meta.name(applied)}; "
        f"{group}/{version}, Kind={applied.get('kind')}): {detail}"
    )


def mistakes(applied: Object, schema: Schema) -> str:
    """Return the text that lists every error, or "" if there is none."""
    errors = list(_check(applied, schema.root, schema.find, ""))
    return "\n".join(("errors:", *(f"  {e}" for e in errors)) if len(errors) > 1 else errors)


def _check(value: Any, field: Field, find: Find, path: str) -> Iterator[str]:
    form = field.form
    if value is None or form is Form.ANY:
        return
    if form is Form.LIST:
        if type(value) is list:
            yield from _check_list(value, field, find, path)
        else:
            yield _wrong_type(path, "list", value)
    elif form in _OBJECTS:
        if type(value) is not dict:
            yield _wrong_type(path, "map", value)
        elif form is not Form.FREE:
            yield from _check_object(value, field, find, path)
    else:
        expected, types = _SCALARS.get(form, _ANY_SCALAR)
        if type(value) not in types:
            yield _wrong_type(path, expected, value)


def _wrong_type(path: str, expected: str, value: Any) -> str:
    return f"{path}: expected {expected}, got {_GO_TYPES.get(type(value), type(value).__name__)}"


def _check_object(value: Object, field: Field, find: Find, path: str) -> Iterator[str]:
    kind = find(field.type_name) if field.form is Form.STRUCT else None
    for name, child in value.items():
        rule = kind.fields.get(name) if kind else field.item
        if rule is not None:
            yield from _check(child, rule, find, f"{path}.{name}")
        elif kind and not kind.preserve_unknown_fields:
            yield f"{path}.{name}: field not declared in schema"


def _check_list(values: list[Any], field: Field, find: Find, path: str) -> Iterator[str]:
    if field.item is None:
        return
    if field.list_type not in ("map", "set"):
        for index, value in enumerate(values):
            yield from _check(value, field.item, find, f"{path}[{index}]")
        return
    defaults = granular.key_defaults(field, find)
    seen = set()
    for index, value in enumerate(values):
        if field.list_type == "map" and not granular.keys_of(value, defaults):
            keys = " ".join(f'"{key}"' for key in field.list_map_keys)
            yield (
                f"{path}: element {index}: associative list with keys has an element that omits "
                f"all key fields [{keys}] (and doesn't have default values for any key fields)"
            )
            return
        (element,) = granular.elements([value], field, find)
        step = field_sets.step_text(element)
        if element in seen:
            yield f"{path}: duplicate entries for key {step}"
        seen.add(element)
        yield from _check(value, field.item, find, path + step)
