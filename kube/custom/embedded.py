"""Validates embedded resources (`x-kubernetes-embedded-resource: true`) in a custom resource."""

import copy
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from podling.kube import schema
from podling.kube.custom.structural import Structural
from podling.kube.objects import names
from podling.kube.objects.field_errors import FieldError

OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
"""The type of every object's metadata."""
_NAMES = ("name", "generateName")


def violations(node: Structural, value: Any, path: str = "") -> Iterator[FieldError]:
    """Yield the errors in the apiVersion, kind and metadata of every resource embedded in a
    value.
    """
    if not node.has_embedded:
        return
    if type(value) is dict:
        if node.embedded:
            yield from resource_violations(value, path)
        for name, part in value.items():
            child = node.child(name)
            if child is not None and child.has_embedded:
                named = name in node.properties
                yield from violations(child, part, join(path, name) if named else f"{path}[{name}]")
    elif type(value) is list and node.items is not None:
        for index, item in enumerate(value):
            yield from violations(node.items, item, f"{path}[{index}]")


def join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def resource_violations(obj: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield the errors in the apiVersion, kind and metadata of the one resource at `path`."""
    for name, errors in (("apiVersion", _api_version_errors), ("kind", _kind_errors)):
        field = join(path, name)
        if name not in obj:
            yield FieldError.required(field)
        elif not isinstance(obj[name], str):
            yield FieldError.invalid(field, obj[name], "must be a string")
        else:
            yield from (FieldError.invalid(field, obj[name], text) for text in errors(obj[name]))
    if obj.get("metadata") is not None:
        yield from _metadata_violations(obj["metadata"], join(path, "metadata"))


def _api_version_errors(text: str) -> list[str]:
    if not text:
        return ["must not be empty"]
    return [f"unexpected GroupVersion string: {text}"] if text.count("/") > 1 else []


def _kind_errors(text: str) -> list[str]:
    if not text:
        return ["must not be empty"]
    errors = names.rfc1035_label_errors(text.lower())
    wanted = "may have mixed case, but should otherwise match: "
    return [wanted + ",".join(errors)] if errors else []


def _metadata_violations(metadata: Any, path: str) -> Iterator[FieldError]:
    findings = schema.check(OBJECT_META, copy.deepcopy(metadata))
    if findings.type_errors:
        yield FieldError.type_invalid(path, metadata, findings.type_errors[0].message)
        return
    if findings.errors:
        for error in findings.errors:
            yield replace(error, field=join(path, error.field) if error.field else path)
        return
    labels = metadata.get("labels") or {}
    checks = [(field, metadata.get(field), names.path_segment_errors) for field in _NAMES]
    checks += [("labels", key, names.qualified_name_errors) for key in labels]
    checks += [("labels", value, names.label_value_errors) for value in labels.values()]
    for key in metadata.get("annotations") or ():
        checks.append(("annotations", key.lower(), names.qualified_name_errors))
    for field, value, errors in checks:
        for text in errors(value) if value else ():
            yield FieldError.invalid(f"{path}.{field}", value, text)
