"""Checks that a CRD schema is structural: each field has one type, given outside `allOf` etc.

Only then can unknown fields be recognized. Source: the Kubernetes page "Extend the Kubernetes API
with CustomResourceDefinitions", "Specifying a structural schema".
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from podling.kube.custom import patterns
from podling.kube.custom.structural import OpenApi
from podling.kube.objects.field_errors import FieldError

ROOT: Final = "at the root"
ITEM: Final = "for specified array items"
FIELD: Final = "for specified object fields"

_INT_OR_STRING: Final = [{"type": "integer"}, {"type": "string"}]
_UNSUPPORTED: Final = (
    "id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions",
)  # fmt: skip
_FORBIDDEN_BELOW_JUNCTORS: Final = {
    "type": "must be empty to be structural",
    "additionalProperties": "must be undefined to be structural",
    "default": "must be undefined to be structural",
    "title": "must be empty to be structural",
    "description": "must be empty to be structural",
    "nullable": "must be false to be structural",
    "x-kubernetes-preserve-unknown-fields": "must be false to be structural",
    "x-kubernetes-embedded-resource": "must be false to be structural",
    "x-kubernetes-int-or-string": "must be false to be structural",
    "x-kubernetes-list-map-keys": "must be empty to be structural",
    "x-kubernetes-list-type": "must be undefined to be structural",
    "x-kubernetes-map-type": "must be undefined to be structural",
    "x-kubernetes-validations": "must be empty to be structural",
}

_FORBIDDEN_WHEN_EMPTY: Final = ("default", "additionalProperties")


def unsupported(schema: OpenApi) -> str:
    """Return upstream's error for a keyword that no structural schema may use; empty if there is
    none.
    """
    for part in parts(schema):
        for word in _UNSUPPORTED:
            if part.get(word) is not None and part[word] not in ("", {}):
                return f"OpenAPIV3Schema '{word}' is not supported"
        if part.get("x-kubernetes-preserve-unknown-fields") is False:
            return "'x-kubernetes-preserve-unknown-fields' must be true or undefined"
        if isinstance(part.get("items"), list):
            return "OpenAPIV3Schema 'items' must be a schema, but is an array"
    return ""


def is_set(schema: OpenApi, word: str) -> bool:
    """Whether a keyword is set to something other than Go's zero value."""
    value = schema[word]
    if word == "$ref":  # It is a pointer.
        return value is not None
    return value not in (None, "") and (value is not False or word == "additionalProperties")


def parts(schema: OpenApi) -> Iterator[OpenApi]:
    """Yield the schema and all of its subschemas."""
    waiting = [schema]
    while waiting:
        part = waiting.pop()
        yield part
        for word in ("properties", "patternProperties", "definitions"):
            waiting.extend((part.get(word) or {}).values())
        for word in ("allOf", "anyOf", "oneOf", "items", "additionalProperties", "not"):
            inner = part.get(word)
            if isinstance(inner, list):
                waiting.extend(inner)
            elif isinstance(inner, Mapping):
                waiting.append(inner)


def violations(schema: OpenApi, path: str) -> list[FieldError]:
    """Return the reasons why a schema is not structural, sorted by message as upstream's are."""
    errors = [*_node(schema, ROOT, path), *_incomplete(schema, schema, path, path)]
    return sorted(errors, key=str)


def _node(schema: OpenApi, level: str, path: str) -> Iterator[FieldError]:
    """Yield the errors of a schema that declares a value's type, as opposed to only restricting
    it.
    """
    items, additional = schema.get("items"), schema.get("additionalProperties")
    if schema.get("type") == "array" and items is None:
        yield FieldError.required(f"{path}.items", "must be specified")
    if items is not None:
        yield from _node(items, ITEM, f"{path}.items")
    for name, one in (schema.get("properties") or {}).items():
        yield from _node(one, FIELD, f"{path}.properties[{name}]")
    if additional is not None and level is ROOT:
        yield FieldError.forbidden(f"{path}.additionalProperties", "must not be used at the root")
    if isinstance(additional, Mapping):
        yield from _node(additional, FIELD, f"{path}.additionalProperties")
    yield from _type(schema, level, path)
    yield from _extensions(schema, path)
    yield from _metadata(schema, level, path)
    yield from _junctors(_without_int_or_string(schema), path)


def _type(schema: OpenApi, level: str, path: str) -> Iterator[FieldError]:
    kind = schema.get("type") or ""
    where = f"{path}.type"
    if schema.get("x-kubernetes-embedded-resource") and kind != "object":
        text = "must be object if x-kubernetes-embedded-resource is true"
        yield FieldError.invalid(where, kind, text) if kind else FieldError.required(where, text)
    elif not kind and not (
        schema.get("x-kubernetes-int-or-string")
        or schema.get("x-kubernetes-preserve-unknown-fields")
    ):
        yield FieldError.required(where, f"must not be empty {level}")
    if level is ROOT and kind and kind != "object":
        yield FieldError.invalid(where, kind, "must be object at the root")


def _extensions(schema: OpenApi, path: str) -> Iterator[FieldError]:
    preserves = schema.get("x-kubernetes-preserve-unknown-fields")
    embedded = schema.get("x-kubernetes-embedded-resource")
    if schema.get("x-kubernetes-int-or-string"):
        text = "must be false if x-kubernetes-int-or-string is true"
        if preserves:
            yield FieldError.invalid(f"{path}.x-kubernetes-preserve-unknown-fields", True, text)
        if embedded:
            yield FieldError.invalid(f"{path}.x-kubernetes-embedded-resource", True, text)
    if embedded and schema.get("additionalProperties") is not None:
        text = "must not be used if x-kubernetes-embedded-resource is set"
        yield FieldError.forbidden(f"{path}.additionalProperties", text)
    if embedded and not preserves and not schema.get("properties"):
        text = "must not be empty if x-kubernetes-embedded-resource is true "
        text += "without x-kubernetes-preserve-unknown-fields"
        yield FieldError.required(f"{path}.properties", text)


def _metadata(schema: OpenApi, level: str, path: str) -> Iterator[FieldError]:
    """Yield errors in a resource's kind, apiVersion and metadata schemas, which allow few
    restrictions.
    """
    if level is not ROOT and not schema.get("x-kubernetes-embedded-resource"):
        return
    properties = schema.get("properties") or {}
    for name, kind in (("kind", "string"), ("apiVersion", "string"), ("metadata", "object")):
        if name in properties and properties[name].get("type") != kind:
            found = properties[name].get("type") or ""
            yield FieldError.invalid(f"{path}.properties[{name}].type", found, f"must be {kind}")
    if level is ROOT and "metadata" in properties and not _restricts_names(properties["metadata"]):
        text = "must not specify anything other than name and generateName, "
        text += "but metadata is implicitly specified"
        yield FieldError.forbidden(f"{path}.properties[metadata]", text)


def _restricts_names(metadata: OpenApi) -> bool:
    said = {word for word in metadata if is_set(metadata, word)}
    names = set(metadata.get("properties") or ())
    return said <= {"type", "default", "properties"} and names <= {"name", "generateName"}


def _without_int_or_string(schema: OpenApi) -> OpenApi:
    """Return the schema without `anyOf: [integer, string]`, the only union of types that is
    structural.
    """
    if schema.get("anyOf") == _INT_OR_STRING:
        return {**schema, "anyOf": []}
    all_of = schema.get("allOf")
    if all_of and all_of[0].get("anyOf") == _INT_OR_STRING:
        return {**schema, "allOf": [{**all_of[0], "anyOf": []}, *all_of[1:]]}
    return schema


def junctors(schema: OpenApi, path: str) -> Iterator[tuple[OpenApi, str]]:
    """Yield the subschemas under `anyOf`, `allOf`, `oneOf` and `not`, each with its path."""
    for word in ("anyOf", "allOf", "oneOf"):
        for index, one in enumerate(schema.get(word) or ()):
            yield one, f"{path}.{word}[{index}]"
    if schema.get("not") is not None:
        yield schema["not"], f"{path}.not"


def _junctors(schema: OpenApi, path: str) -> Iterator[FieldError]:
    for one, where in junctors(schema, path):
        yield from _restriction(one, where)
    if schema.get("pattern"):
        try:
            patterns.matcher(schema["pattern"])
        except patterns.PatternError as error:
            text = f"must be a valid regular expression, but isn't: {error}"
            yield FieldError.invalid(f"{path}.pattern", schema["pattern"], text)


def _restriction(schema: OpenApi, path: str) -> Iterator[FieldError]:
    """Yield the errors of a schema under `allOf`, `anyOf`, `oneOf` or `not`, which may only
    restrict.
    """
    yield from _junctors(schema, path)
    if schema.get("items") is not None:
        yield from _restriction(schema["items"], f"{path}.items")
    for name, one in (schema.get("properties") or {}).items():
        yield from _restriction(one, f"{path}.properties[{name}]")
    for word, text in _FORBIDDEN_BELOW_JUNCTORS.items():
        value = schema.get(word)
        if value or (value is not None and value is not False and word in _FORBIDDEN_WHEN_EMPTY):
            yield FieldError.forbidden(f"{path}.{word}", text)
    if "metadata" in (schema.get("properties") or {}):
        text = "must not be specified in a nested context"
        yield FieldError.forbidden(f"{path}.properties[metadata]", text)


def _incomplete(
    restriction: OpenApi, schema: OpenApi | None, schema_path: str, path: str
) -> Iterator[FieldError]:
    """Yield errors for fields that `allOf` or a sibling restricts but the schema does not
    declare.
    """
    for one, where in junctors(restriction, path):
        yield from _undescribed(one, schema, schema_path, where)


def _undescribed(
    restriction: OpenApi, schema: OpenApi | None, schema_path: str, path: str
) -> Iterator[FieldError]:
    if schema is None:
        yield FieldError.required(schema_path, f"because it is defined in {path}")
        return
    yield from _incomplete(restriction, schema, schema_path, path)
    if restriction.get("items") is not None:
        places = f"{schema_path}.items", f"{path}.items"
        yield from _undescribed(restriction["items"], schema.get("items"), *places)
    described: Mapping[str, Any] = schema.get("properties") or {}
    for name, one in (restriction.get("properties") or {}).items():
        places = f"{schema_path}.properties[{name}]", f"{path}.properties[{name}]"
        yield from _undescribed(one, described.get(name), *places)
