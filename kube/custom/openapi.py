"""Publishes CRD schemas in `/openapi/v3` and `/openapi/v2`, which `kubectl explain` reads.

OpenAPI v2 is less expressive, and kubectl validates strictly against it. So, as upstream does,
anything that would make kubectl wrongly refuse an object is left out of v2.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from podling.kube.custom import type_table
from podling.kube.custom.embedded import OBJECT_META
from podling.kube.custom.structural import OpenApi
from podling.kube.objects.meta import Object

_CONVENTIONS: Final = (
    "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"
)
_LIST_META: Final = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"
_TYPE_META: Final[Mapping[str, OpenApi]] = {
    "apiVersion": {
        "description": "APIVersion defines the versioned schema of this representation of an "
        "object. Servers should convert recognized schemas to the latest internal value, and may "
        f"reject unrecognized values. More info: {_CONVENTIONS}#resources",
        "type": "string",
    },
    "kind": {
        "description": "Kind is a string value representing the REST resource this object "
        "represents. Servers may infer this from the endpoint the client submits requests to. "
        f"Cannot be updated. In CamelCase. More info: {_CONVENTIONS}#types-kinds",
        "type": "string",
    },
}
_EMBEDDED_TYPE_META: Final[Mapping[str, OpenApi]] = {
    "apiVersion": {
        "description": "apiVersion defines the versioned schema of this representation of an "
        f"object. More info: {_CONVENTIONS}#resources",
        "type": "string",
    },
    "kind": {
        "description": "kind is a string value representing the type of this object. In "
        f"CamelCase. More info: {_CONVENTIONS}#types-kinds",
        "type": "string",
    },
}
_METADATA: Final = f"Standard object's metadata. More info: {_CONVENTIONS}#metadata"
_LIST_METADATA: Final = f"Standard list metadata. More info: {_CONVENTIONS}#types-kinds"
_JUNCTORS: Final = ("allOf", "anyOf", "oneOf", "not")
_INT_OR_STRING: Final = [{"type": "integer"}, {"type": "string"}]

_Reference = Callable[[str, str], Object]
"""Given a type name and a description, returns a schema that refers to that type."""


def schemas_v3(definition: Mapping[str, Any], version: Mapping[str, Any]) -> dict[str, Object]:
    """Return the OpenAPI v3 `components.schemas` entries for a CRD version's kind and list kind."""
    return _schemas(definition, version, _reference_v3, _v3)


def schemas_v2(definition: Mapping[str, Any], version: Mapping[str, Any]) -> dict[str, Object]:
    """Return the OpenAPI v2 `definitions` entries for a CRD version's kind and list kind."""
    return _schemas(definition, version, _reference_v2, _v2)


def _reference_v3(name: str, description: str = "") -> Object:
    """Return a reference to a type. OpenAPI v3.0 allows nothing beside `$ref`, hence the
    `allOf`.
    """
    reference = {"$ref": f"#/components/schemas/{name}"}
    return {"description": description, "allOf": [reference]} if description else reference


def _reference_v2(name: str, description: str = "") -> Object:
    reference = {"$ref": f"#/definitions/{name}"}
    return {"description": description, **reference} if description else reference


def _schemas(
    definition: Mapping[str, Any],
    version: Mapping[str, Any],
    reference: _Reference,
    convert: Callable[[OpenApi], Object],
) -> dict[str, Object]:
    spec, name = definition["spec"], version["name"]
    kind, list_kind = spec["names"]["kind"], spec["names"]["listKind"]
    schema = (version.get("schema") or {}).get("openAPIV3Schema")
    body = convert(schema) if schema else {}
    if body.get("properties") is not None or (schema and convert is _v3):
        _add_metadata(body, _TYPE_META, reference)
        _describe_embedded(body, reference)
    else:
        # kubectl treats unlisted fields as forbidden, so no fields are listed.
        body = {"type": "object"}
    items = {
        "type": "array",
        "items": reference(type_table.type_name(spec["group"], name, kind), ""),
        "description": f"List of {spec['names']['plural']}. More info: {_CONVENTIONS}",
    }
    collection: Object = {
        "description": f"{list_kind} is a list of {kind}",
        "type": "object",
        "required": ["items"],
        "properties": {
            **_TYPE_META,
            "items": items,
            "metadata": reference(_LIST_META, _LIST_METADATA),
        },
    }
    selectable = [
        {"fieldPath": field["jsonPath"].removeprefix(".")}
        for field in version.get("selectableFields") or ()
    ]
    result = {}
    for one, value in ((kind, body), (list_kind, collection)):
        value["x-kubernetes-group-version-kind"] = [
            {"group": spec["group"], "kind": one, "version": name}
        ]
        if selectable:
            value["x-kubernetes-selectable-fields"] = selectable
        result[type_table.type_name(spec["group"], name, one)] = value
    return result


def _add_metadata(schema: Object, type_meta: Mapping[str, OpenApi], reference: _Reference) -> None:
    properties = schema.get("properties") or {}
    metadata = reference(OBJECT_META, _METADATA)
    schema["properties"] = {**properties, **type_meta, "metadata": metadata}


def _describe_embedded(schema: Object, reference: _Reference) -> None:
    """Add apiVersion, kind and metadata to the schema of every embedded resource."""
    for inner in (schema.get("properties") or {}).values():
        _describe_embedded(inner, reference)
    for word in ("items", "additionalProperties"):
        if isinstance(schema.get(word), dict):
            _describe_embedded(schema[word], reference)
    open_in_v2 = reference is _reference_v2 and schema.get("x-kubernetes-preserve-unknown-fields")
    if schema.get("x-kubernetes-embedded-resource") and not open_in_v2:
        _add_metadata(schema, _EMBEDDED_TYPE_META, reference)
        required = schema.get("required") or []
        schema["required"] = required + [n for n in ("kind", "apiVersion") if n not in required]


def _with_inner(schema: OpenApi, convert: Callable[[OpenApi], Object]) -> Object:
    """Return a copy of the schema with its subschemas converted, and null keywords dropped."""
    result = {word: value for word, value in schema.items() if value is not None}
    if schema.get("properties"):
        result["properties"] = {name: convert(one) for name, one in schema["properties"].items()}
    for word in ("items", "additionalProperties"):
        if isinstance(schema.get(word), Mapping):
            result[word] = convert(schema[word])
    return result


def _v3(schema: OpenApi) -> Object:
    result = _with_inner(schema, _v3)
    if schema.get("x-kubernetes-int-or-string"):
        all_of = schema.get("allOf") or []
        if not schema.get("anyOf"):
            if not all_of or all_of[0].get("anyOf") != _INT_OR_STRING:
                result["anyOf"] = _INT_OR_STRING
        elif schema["anyOf"] != _INT_OR_STRING:
            result["allOf"] = [{"anyOf": _INT_OR_STRING}, *all_of]
    return result


def _v2(schema: OpenApi) -> Object:
    source = {word: value for word, value in schema.items() if word not in _JUNCTORS}
    nullable = source.pop("nullable", False)
    is_open = source.get("x-kubernetes-preserve-unknown-fields")
    if nullable or is_open:
        source.pop("items", None)
        source.pop("properties", None)
    kind = source.get("type")
    if nullable or (kind == "array" and not source.get("items")) or (kind == "object" and is_open):
        source.pop("type", None)
    _relax_required(source)
    return _with_inner(source, _v2)


def _relax_required(schema: dict[str, Any]) -> None:
    """Remove nullable fields from `required`, because v2 treats null the same as a missing
    field.
    """
    properties, additional = schema.get("properties") or {}, schema.get("additionalProperties")
    required = [
        name
        for name in schema.get("required") or ()
        if not properties.get(name, {}).get("nullable")
    ]
    if isinstance(additional, Mapping) and additional.get("nullable"):
        required = []
    schema.pop("required", None)
    if required:
        schema["required"] = required
