"""Builds the resource records of a CustomResourceDefinition, one for each served version."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import orjson

from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.controlplane.apiserver.resources import selectable_fields
from podling.controlplane.apiserver.resources.record import (
    ALL_VERBS,
    Conversion,
    Names,
    Resource,
    Subresource,
)
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.strategies.apiextensions.custom_resources import (
    CustomResourceStrategy,
)
from podling.controlplane.apiserver.strategies.autoscaling.scale import (
    BuiltInScaling,
    CustomScaling,
)
from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import NAME, Column, Printer
from podling.kube.custom import columns, conversion, definition, openapi, subresources, type_table
from podling.kube.custom.establishment import TERMINATING
from podling.kube.custom.version_schema import DefinitionText, VersionSchema
from podling.kube.kinds import Kind
from podling.kube.objects import conditions
from podling.kube.objects.field_selectors import SelectableFields
from podling.kube.objects.meta import Object
from podling.kube.patches.field_sets import field_set
from podling.kube.patches.granular import Schema
from podling.kube.schema import Findings

#: Converts objects to a version, blocking on a webhook. Raises errors.InternalError.
Convert = Callable[[Sequence[Object], str], list[Object]]

PATCH_TYPES = (PatchType.JSON_PATCH, PatchType.MERGE, PatchType.APPLY)
"""Custom resources have no strategic merge patch: no type says how their lists are merged."""
RESET = {"": field_set("status"), "status": field_set("spec", "metadata")}
_PART_VERBS = ("get", "patch", "update")


def resources_of(crd: Object, convert: Convert | None = None) -> list[Resource]:
    """Return the resources that an established CRD serves.

    Objects are stored in the CRD's storage version. `convert` calls its conversion webhook, if it
    has one.
    """
    text = DefinitionText(crd)
    stored = next(each for each in definition.versions(crd) if each.get("storage"))
    base = _resource(crd, stored, text, convert)
    if convert is not None and len(crd["status"]["storedVersions"]) > 1:
        base = replace(base, migrate=lambda obj: _converted(convert, [obj], base)[0])
    resources = []
    for version in definition.versions(crd):
        if not version.get("served"):
            continue
        if version is stored and base.migrate is None:
            resources.append(base)
        else:
            resource = _resource(crd, version, text, convert)
            resources.append(replace(resource, conversion=_conversion(resource, base, convert)))
    return resources


def storage_prefix(group: str, plural: str) -> str:
    return f"/registry/{group}/{plural}/"


def _conversion(resource: Resource, base: Resource, convert: Convert | None) -> Conversion:
    """Return the conversion between a served version and the storage version."""
    if convert is None:
        return Conversion(
            base,
            lambda obj: conversion.rename(_defaulted(resource, obj), base.kind.api_version),
            lambda obj: _restored(resource, obj),
            validates_alone=True,
        )
    return Conversion(
        base,
        lambda obj: convert([_defaulted(resource, obj)], base.kind.api_version)[0],
        lambda obj: _converted(convert, [obj], resource)[0],
        validates_alone=True,
        batch=lambda objects: _converted(convert, objects, resource),
    )


def _defaulted(resource: Resource, obj: Object) -> Object:
    """Apply the defaults of the version in which the object is written, and return it."""
    resource.strategy.default(obj)
    return obj


def _converted(convert: Convert, objects: list[Object], resource: Resource) -> list[Object]:
    return [_restored(resource, obj) for obj in convert(objects, resource.kind.api_version)]


def _restored(resource: Resource, obj: Object) -> Object:
    """Fit a stored object to this version's schema, dropping the fields that it lacks."""
    assert resource.restore is not None
    resource.restore(obj)
    return obj


def _resource(
    crd: Object, version: Mapping[str, Any], text: DefinitionText, convert: Convert | None
) -> Resource:
    spec, accepted = crd["spec"], crd["status"]["acceptedNames"]
    kind = Kind(
        spec["group"],
        version["name"],
        accepted["kind"],
        spec["names"]["plural"],
        spec["scope"] == "Namespaced",
    )
    schema = VersionSchema(kind.group, kind.kind, kind.version, text)
    parts = version.get("subresources") or {}
    return Resource(
        kind=kind,
        names=Names(
            accepted.get("singular", ""),
            tuple(accepted.get("shortNames") or ()),
            tuple(accepted.get("categories") or ()),
        ),
        verbs=_verbs(crd),
        storage_prefix=storage_prefix(kind.group, kind.plural),
        structure=CustomStructure(kind, crd["spec"]["names"]["listKind"], schema, text),
        schema=_apply_schema(crd, schema, text, convert),
        strategy=CustomResourceStrategy(kind, schema, parts),
        printer=_printer(version),
        subresources=_subresources(kind, parts),
        reset=RESET if parts.get("status") is not None else {},
        selectable=_selectable(kind, version),
        indexed=_indexed(kind, crd, convert),
        restore=_restore(kind, schema, convert),
        scaling=CustomScaling(parts["scale"]) if parts.get("scale") else BuiltInScaling(),
        patch_types=PATCH_TYPES,
        deprecation=_deprecation(kind, version),
        spec_hash=hash(orjson.dumps([spec, accepted], option=orjson.OPT_SORT_KEYS)),
    )


def _deprecation(kind: Kind, version: Mapping[str, Any]) -> str:
    if not version.get("deprecated"):
        return ""
    return version.get("deprecationWarning") or f"{kind.api_version} {kind.kind} is deprecated"


def _verbs(crd: Object) -> tuple[str, ...]:
    """Return the verbs of a custom resource; `create` is left out while the CRD is terminating."""
    if conditions.status_of(crd, TERMINATING) == conditions.TRUE:
        return tuple(verb for verb in ALL_VERBS if verb != "create")
    return ALL_VERBS


def _subresources(kind: Kind, parts: Mapping[str, Any]) -> dict[str, Subresource]:
    served = {}
    if parts.get("scale") is not None:
        served["scale"] = Subresource("scale", "autoscaling/v1", "Scale", _PART_VERBS)
    if parts.get("status") is not None:
        served["status"] = Subresource("status", kind.api_version, kind.kind, _PART_VERBS)
    return served


def _selectable(kind: Kind, version: Mapping[str, Any]) -> SelectableFields:
    own = subresources.selectable_fields(version.get("selectableFields") or ())
    return selectable_fields.of(kind) | SelectableFields(own)


def _indexed(kind: Kind, crd: Object, convert: Convert | None) -> SelectableFields:
    """Return the selectable fields to index: those of all versions, or only of the storage version
    if a webhook converts.
    """
    fields = selectable_fields.of(kind)
    for version in definition.versions(crd):
        if convert is None or version.get("storage"):
            fields |= _selectable(kind, version)
    return fields


def _restore(kind: Kind, schema: VersionSchema, convert: Convert | None) -> encoded.Restore:
    def restore(obj: Object) -> None:
        if convert is None:
            obj["apiVersion"] = kind.api_version
        # One that was stored in another version is left alone until the webhook is called.
        if obj.get("apiVersion") == kind.api_version:
            schema.restore(obj)

    return restore


def _apply_schema(
    crd: Object, schema: VersionSchema, text: DefinitionText, convert: Convert | None
) -> Schema:
    """Return the schema for server-side apply, which compares objects in each manager's version."""
    if convert is None:
        return Schema(schema.type_name, schema.find)
    spec = crd["spec"]
    schemas = {
        f"{spec['group']}/{version['name']}": VersionSchema(
            spec["group"], spec["names"]["kind"], version["name"], text
        )
        for version in definition.versions(crd)
        if version.get("served")
    }

    def in_version(obj: Object, api_version: str) -> tuple[Object, Schema] | None:
        other = schemas.get(api_version)
        if other is None:
            return None
        return convert([obj], api_version)[0], Schema(other.type_name, other.find)

    return Schema(schema.type_name, schema.find, in_version)


def _printer(version: Mapping[str, Any]) -> Printer:
    shown = columns.columns_of(version)

    def cells(obj: Object, now: float) -> list[Any]:
        def age(timestamp: str) -> str:
            return ages.since(timestamp, now)

        return [obj["metadata"]["name"], *(column.cell(obj, age) for column in shown)]

    return Printer((NAME, *(Column(**column.definition) for column in shown)), cells)


class CustomStructure:
    """The `Structure` of a custom resource, defined by the schema of one CRD version."""

    def __init__(
        self, kind: Kind, list_kind: str, schema: VersionSchema, text: DefinitionText
    ) -> None:
        self.type_name = schema.type_name
        self.list_type_name = type_table.type_name(kind.group, kind.version, list_kind)
        self._version, self._schema, self._text = kind.version, schema, text

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        return self._schema.check(obj, keep_empty=keep_empty, keep_nulls=keep_empty or merged)

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        """Do nothing: only built-in types have zero values."""

    def empty(self) -> Object:
        return {}

    def components(self) -> Mapping[str, Object]:
        crd = self._text.load()
        return openapi.schemas_v3(crd, self._text.load_version(self._version))

    def definitions(self) -> Mapping[str, Object]:
        return openapi.schemas_v2(self._text.load(), self._text.load_version(self._version))
