"""Applies the value of a mutating policy's expression to an object. Pure."""

import base64
from collections.abc import Iterator
from typing import Any

import orjson

from podling.controlplane.apiserver.admission.dynamic.expressions import Failure
from podling.controlplane.apiserver.admission.dynamic.views import View
from podling.kube import schema, schema_table
from podling.kube.objects.meta import Object
from podling.kube.patches import applied_check, granular, json_patch, structured_merge
from podling.kube.patches.granular import Schema
from podling.kube.schema_table import Field, Find, Form


def patched(obj: Object, value: Any) -> Object:
    """Return the object after a JSONPatch; a failed `test` changes nothing. Raises Failure."""
    if not isinstance(value, list):
        raise Failure("type mismatch: JSONPatchType.expression should evaluate to array")
    try:
        return json_patch.apply(obj, _as_json(value))
    except json_patch.JsonPatchTestFailed:
        return obj
    except json_patch.JsonPatchError as error:
        raise Failure(f"JSON Patch: {error}") from None


def applied(shown: View, value: Any) -> Object:
    """Return the object with an ApplyConfiguration merged in. Raises Failure."""
    assert shown.obj is not None
    kind = shown.kind
    if not isinstance(value, dict):
        raise Failure("unsupported return type from ApplyConfiguration expression")
    merged_by = shown.resource.schema
    if not shown.is_whole:
        name = schema.type_named(kind.api_version, kind.kind)
        if name is None:
            raise Failure(f"a {kind.kind} can only be changed with a JSONPatch")
        merged_by = Schema(name, schema_table.find)
    configuration = {**_as_json(value), "apiVersion": kind.api_version, "kind": kind.kind}
    if wrong := applied_check.mistakes(configuration, merged_by):
        raise Failure(
            f"error applying patch: failed to convert patch object to typed object: {wrong}"
        )
    if atomic := sorted(_atomic(configuration, merged_by.root, merged_by.find, "")):
        raise Failure(
            "error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps "
            f"or structs: {', '.join(atomic)}"
        )
    return structured_merge.merge(shown.obj, configuration, merged_by)


def _atomic(value: Any, field: Field, find: Find, path: str) -> Iterator[str]:
    """Yield the paths of values that would be replaced as a whole, and so lose other fields."""
    if not isinstance(value, (dict, list)):
        return
    if granular.parts(value, field, find) is None:
        yield path
    if isinstance(value, list) and field.item is not None:
        for index, item in enumerate(value):
            yield from _atomic(item, field.item, find, f"{path}[{index}]")
    elif isinstance(value, dict) and field.form is Form.STRUCT:
        fields = find(field.type_name).fields
        for name in value.keys() & fields.keys():
            yield from _atomic(value[name], fields[name], find, f"{path}.{name}")


def _as_json(value: Any) -> Any:
    try:
        return orjson.loads(orjson.dumps(value, default=_encoded, option=orjson.OPT_UTC_Z))
    except TypeError as error:
        text = f"the expression evaluated to a type that could not marshal to JSON: {error}"
        raise Failure(text) from None


def _encoded(value: Any) -> str:
    return base64.b64encode(value).decode()
