"""Converts a CRD schema to named types, in the format of the built-in kinds' type table.

An inline object becomes a type named by its path: `com.example.stable.v1.CronTab.spec`. That way
the same code serves built-in and custom kinds, for server-side apply, for the lack of a protobuf
form, and for warnings about fields.
"""

from collections.abc import Mapping
from typing import Any, Final

from podling.kube.custom.embedded import OBJECT_META
from podling.kube.custom.structural import OpenApi

_INT_OR_STRING: Final = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"
_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"
_KEPT: Final = (
    "type", "format", "default", "x-kubernetes-list-type", "x-kubernetes-list-map-keys",
    "x-kubernetes-map-type", _PRESERVE,
)  # fmt: skip
"""The keywords that decide how a value is merged and encoded. `validation` checks limits."""


def type_name(group: str, version: str, kind: str) -> str:
    """Return a kind's OpenAPI type name: `com.example.stable.v1.CronTab` for
    stable.example.com/v1.
    """
    return ".".join([*reversed(group.split(".")), version, kind])


def types_of(group: str, version: str, kind: str, schema: OpenApi) -> dict[str, OpenApi]:
    """Return all types of one version of a kind, by name. The root type is named by `type_name`."""
    types: dict[str, OpenApi] = {}
    name = type_name(group, version, kind)
    _add_type(types, name, _as_resource(schema))
    kinds = [{"group": group, "version": version, "kind": kind}]
    types[name] = {**types[name], "x-kubernetes-group-version-kind": kinds}
    return types


def _as_resource(schema: OpenApi) -> OpenApi:
    """Return the schema with apiVersion, kind and metadata added."""
    own = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}}
    properties = {**(schema.get("properties") or {}), **own, "metadata": {"$ref": OBJECT_META}}
    return {**schema, "type": "object", "properties": properties}


def _add_type(types: dict[str, OpenApi], name: str, schema: OpenApi) -> None:
    types[name] = {}  # taken: a field called `a.b` must not be confused with `b` in `a`
    result = _kept(schema)
    result["properties"] = {
        field: _field(types, f"{name}.{field}", _below(schema, inner))
        for field, inner in schema["properties"].items()
    }
    if schema.get("additionalProperties") is True:
        result[_PRESERVE] = True
    if schema.get("required"):
        result["required"] = list(schema["required"])
    result.pop("default", None)
    types[name] = result


def _field(types: dict[str, OpenApi], name: str, schema: OpenApi) -> OpenApi:
    if "$ref" in schema:
        return schema
    default = {"default": schema["default"]} if schema.get("default") is not None else {}
    if schema.get("x-kubernetes-int-or-string"):
        return {"$ref": _INT_OR_STRING, **default}
    if schema.get("x-kubernetes-embedded-resource"):
        schema = _as_resource(schema)
    if schema.get("properties"):
        while name in types:
            name += "_"
        _add_type(types, name, schema)
        return {"$ref": name, **default}
    result = _kept(schema)
    for word in ("items", "additionalProperties"):
        if isinstance(schema.get(word), Mapping):
            result[word] = _field(types, name, _below(schema, schema[word]))
    return result


def _below(parent: OpenApi, schema: OpenApi) -> OpenApi:
    """Return a child schema that preserves unknown fields if its parent does, as apply requires."""
    return {**schema, _PRESERVE: True} if parent.get(_PRESERVE) else schema


def _kept(schema: OpenApi) -> dict[str, Any]:
    return {word: schema[word] for word in _KEPT if schema.get(word) is not None}
