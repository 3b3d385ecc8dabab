"""Validates a CRD version's printer columns, subresources, selectable fields and deprecation."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from podling.kube.cel import rule_paths
from podling.kube.custom.structural import OpenApi
from podling.kube.objects.field_errors import FieldError

MAX_SELECTABLE_FIELDS: Final = 8

_COLUMN_TYPES: Final = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS: Final = (
    "byte", "date", "date-time", "double", "float", "int32", "int64", "password",
)  # fmt: skip


def column_violations(column: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield the errors of one entry of `additionalPrinterColumns`."""
    if not column.get("name"):
        yield FieldError.required(f"{path}.name")
    kind, form = column.get("type"), column.get("format")
    if kind not in _COLUMN_TYPES:
        text = f"must be one of {','.join(_COLUMN_TYPES)}"
        where = f"{path}.type"
        yield FieldError.invalid(where, kind, text) if kind else FieldError.required(where, text)
    if form and form not in _COLUMN_FORMATS:
        text = f"must be one of {','.join(_COLUMN_FORMATS)}"
        yield FieldError.invalid(f"{path}.format", form, text)
    yield from _json_path(column.get("jsonPath"), f"{path}.JSONPath")


def subresource_violations(subresources: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield errors in the paths of `scale`: desired replicas must be in spec, actual ones in
    status.
    """
    scale = subresources.get("scale")
    if scale is None:
        return
    for name, parent in (("specReplicasPath", ".spec."), ("statusReplicasPath", ".status.")):
        field = scale.get(name)
        errors = list(_json_path(field, f"{path}.scale.{name}"))
        if not errors and not field.startswith(parent):
            text = f"should be a json path under {parent[:-1]}"
            errors = [FieldError.invalid(f"{path}.scale.{name}", field, text)]
        yield from errors
    selector, where = scale.get("labelSelectorPath"), f"{path}.scale.labelSelectorPath"
    if selector:
        errors = list(_json_path(selector, where))
        if not errors and not selector.startswith((".spec.", ".status.")):
            text = "should be a json path under either .spec or .status"
            errors = [FieldError.invalid(where, selector, text)]
        yield from errors


def _json_path(text: str | None, path: str) -> Iterator[FieldError]:
    if not text:
        yield FieldError.required(path)
    elif not text.startswith("."):
        yield FieldError.invalid(path, text, "must be a simple json path starting with .")


def selectable_field_violations(
    fields: Sequence[Mapping[str, Any]], schema: OpenApi | None, path: str
) -> Iterator[FieldError]:
    """Yield errors in `selectableFields`, which must be few and name scalar fields of the
    schema.
    """
    if fields and schema is None:
        text = "may only be set when `version.schema.openAPIV3Schema` is not included"
        yield FieldError.invalid(path, "", text)
        return
    seen: set[str] = set()
    for index, field in enumerate(fields):
        where, text = f"{path}[{index}].jsonPath", field.get("jsonPath") or ""
        if not text:
            yield FieldError.required(where)
            continue
        try:
            _, found = rule_paths.resolve(text, schema or {}, subscripts=False)
        except ValueError as error:
            yield FieldError.invalid(where, text, f"is an invalid path: {error}")
            continue
        if text.split(".")[1] == "metadata":
            yield FieldError.invalid(where, text, "must not point to fields in metadata")
        if found.get("type") not in ("string", "boolean", "integer"):
            detail = "must point to a field of type string, boolean or integer. "
            detail += "Enum string fields and strings with formats are allowed."
            yield FieldError.invalid(where, text, detail)
        if text in seen:
            yield FieldError.duplicate(where, text)
        seen.add(text)
    if len(seen) > MAX_SELECTABLE_FIELDS:
        yield FieldError.too_many(path, len(seen), MAX_SELECTABLE_FIELDS)


def deprecation_violations(version: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    """Yield errors in `deprecationWarning`, the warning sent to clients of a deprecated version."""
    warning, where = version.get("deprecationWarning"), f"{path}.deprecationWarning"
    if warning is None:
        return
    if not version.get("deprecated"):
        yield FieldError.invalid(where, warning, "can only be set for deprecated versions")
        return
    if len(warning.encode()) > 256:
        yield FieldError.invalid(where, warning, "must be <= 256 characters long")
    if not warning:
        yield FieldError.invalid(where, warning, "must not be an empty string")
    bad = next((index for index, char in enumerate(warning) if not char.isprintable()), None)
    if bad is not None:
        text = (
            "must only contain printable UTF-8 characters; non-printable character found at index"
        )
        yield FieldError.invalid(where, warning, f"{text} {len(warning[:bad].encode())}")
