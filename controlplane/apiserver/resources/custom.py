"""Builds the resource records of a CustomResourceDefinition, one for each served version."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

import orjson

from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.controlplane.apiserver.resources import selectable_fields
from podling.controlplane.apiserver.resources.custom_versions import Convert, CustomVersions
from podling.controlplane.apiserver.resources.record import (
    Names,
    Resource,
    Subresource,
)
from podling.controlplane.apiserver.strategies.apiextensions.custom_resources import (
    CustomResourceStrategy,
)
from podling.controlplane.apiserver.strategies.autoscaling.scale import (
    BuiltInScaling,
    CustomScaling,
)
from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import NAME, Column, Printer
from podling.kube.custom import columns, definition, openapi, subresources, type_table
from podling.kube.custom.establishment import TERMINATING
from podling.kube.custom.version_schema import DefinitionText, VersionSchema
from podling.kube.kinds import Kind
from podling.kube.objects import conditions
from podling.kube.objects.field_selectors import SelectableFields
from podling.kube.objects.meta import Object
from podling.kube.objects.versions import priority
from podling.kube.patches.field_sets import field_set
from podling.kube.schema import Findings

PATCH_TYPES = (PatchType.JSON_PATCH, PatchType.MERGE, PatchType.APPLY)
"""Custom resources have no strategic merge patch: no type says how their lists are merged."""
RESET = {"": field_set("status"), "status": field_set("spec", "metadata")}
_VERBS = ("delete", "deletecollection", "get", "list", "patch", "create", "update", "watch")
"""In the order in which Kubernetes lists them for a custom resource."""
_PART_VERBS = ("get", "patch", "update")


def resources_of(crd: Object, convert: Convert | None = None) -> list[Resource]:
    """Return the resources that an established CRD serves.

    Objects are stored in the CRD's storage version. `convert` calls its conversion webhook, if it
    has one.
    """
    versions = CustomVersions(crd, convert)
    stored = next(each for each in definition.versions(crd) if each.get("storage"))
    base = _resource(crd, stored, versions)
    return [
        base if each is stored else replace(_resource(crd, each, versions), storage_version=base)
        for each in definition.versions(crd)
        if each.get("served")
    ]


def storage_prefix(group: str, plural: str) -> str:
    return f"/registry/{group}/{plural}/"


def _resource(crd: Object, version: Mapping[str, Any], versions: CustomVersions) -> Resource:
    spec, accepted = crd["spec"], crd["status"]["acceptedNames"]
    kind = Kind(
        spec["group"],
        version["name"],
        accepted["kind"],
        spec["names"]["plural"],
        spec["scope"] == "Namespaced",
    )
    schema = versions.schemas[kind.api_version]
    parts = version.get("subresources") or {}
    return Resource(
        kind=kind,
        names=Names(
            accepted.get("singular", ""),
            tuple(accepted.get("shortNames") or ()),
            tuple(accepted.get("categories") or ()),
            accepted.get("listKind", ""),
        ),
        verbs=_verbs(crd),
        storage_prefix=storage_prefix(kind.group, kind.plural),
        structure=CustomStructure(kind, crd["spec"]["names"]["listKind"], schema, versions.text),
        schema=versions.apply_schema(kind.api_version),
        strategy=CustomResourceStrategy(kind, schema, parts),
        printer=_printer(version),
        subresources=_subresources(kind, parts),
        reset=lambda: RESET if parts.get("status") is not None else {},
        selectable=_selectable(kind, version),
        indexed=_indexed(kind, crd),
        versions=versions,
        scaling=_scaling(kind, crd) if parts.get("scale") else BuiltInScaling(),
        patch_types=PATCH_TYPES,
        deprecation=_deprecation(kind, version, crd),
        spec_hash=hash(orjson.dumps([spec, accepted], option=orjson.OPT_SORT_KEYS)),
    )


def _deprecation(kind: Kind, version: Mapping[str, Any], crd: Object) -> str:
    if not version.get("deprecated"):
        return ""
    current = [
        other["name"]
        for other in definition.versions(crd)
        if other.get("served") and not other.get("deprecated")
    ]
    best = min([kind.version, *current], key=priority)
    text = f"{kind.api_version} {kind.kind} is deprecated"
    if best != kind.version:
        text += f"; use {kind.group}/{best} {kind.kind}"
    return version.get("deprecationWarning") or text


def _verbs(crd: Object) -> tuple[str, ...]:
    """Return the verbs of a custom resource; `create` is left out while the CRD is terminating."""
    if conditions.status_of(crd, TERMINATING) == conditions.TRUE:
        return tuple(verb for verb in _VERBS if verb != "create")
    return _VERBS


def _subresources(kind: Kind, parts: Mapping[str, Any]) -> dict[str, Subresource]:
    served = {}
    if parts.get("scale") is not None:
        served["scale"] = Subresource("scale", "autoscaling/v1", "Scale", _PART_VERBS)
    if parts.get("status") is not None:
        served["status"] = Subresource("status", kind.api_version, kind.kind, _PART_VERBS)
    return served


def _scaling(kind: Kind, crd: Object) -> CustomScaling:
    paths = {
        f"{kind.group}/{version['name']}": (version.get("subresources") or {}).get("scale") or {}
        for version in definition.versions(crd)
    }
    return CustomScaling(kind.api_version, paths)


def _selectable(kind: Kind, version: Mapping[str, Any]) -> SelectableFields:
    own = subresources.selectable_fields(version.get("selectableFields") or ())
    return selectable_fields.of(kind) | SelectableFields(own)


def _indexed(kind: Kind, crd: Object) -> SelectableFields:
    """Return the selectable fields of all versions, which the watch cache indexes."""
    fields = selectable_fields.of(kind)
    for version in definition.versions(crd):
        fields |= _selectable(kind, version)
    return fields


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

    def components(self) -> Mapping[str, Object]:
        crd = self._text.load()
        return openapi.schemas_v3(crd, self._text.load_version(self._version))

    def definitions(self) -> Mapping[str, Object]:
        return openapi.schemas_v2(self._text.load(), self._text.load_version(self._version))
