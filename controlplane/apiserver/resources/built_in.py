"""Builds the resource records of the built-in kinds from generated rows, data and strategies."""

import copy
from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import cache, partial
from typing import Any

from podling.controlplane.apiserver.resources import naming, selectable_fields
from podling.controlplane.apiserver.resources.conversions import SECOND_VERSIONS, Convert
from podling.controlplane.apiserver.resources.measured import measured
from podling.controlplane.apiserver.resources.record import (
    Conversion,
    Names,
    Resource,
    Subresource,
    VersionRules,
    no_rules,
)
from podling.controlplane.apiserver.resources.structure import BuiltInStructure
from podling.controlplane.apiserver.strategies import StrategyConfig, build_strategies
from podling.controlplane.apiserver.strategies.core.events import validate_new_event
from podling.controlplane.apiserver.strategies.generic import GenericStrategy
from podling.controlplane.apiserver.strategies.strategy import STATUS_METADATA, Strategy
from podling.controlplane.apiserver.tables.columns import CREATED_AT, Printer
from podling.controlplane.apiserver.tables.printers import PRINTERS
from podling.kube import kinds, schema, schema_table, zero_values
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.patches.field_sets import FieldSet, field_set
from podling.kube.patches.granular import Schema

BINDING = Kind("", "v1", "Binding", "bindings", True)
"""The legacy alternative to `pods/binding`; the generated resource table omits it."""

CONNECT_VERBS = ("create", "get")
PROXY_VERBS = ("create", "delete", "get", "patch", "update")

CONNECTIONS = {
    "v1 Node": (Subresource("proxy", "v1", "NodeProxyOptions", PROXY_VERBS),),
    "v1 Pod": (
        Subresource("attach", "v1", "PodAttachOptions", CONNECT_VERBS),
        Subresource("exec", "v1", "PodExecOptions", CONNECT_VERBS),
        Subresource("portforward", "v1", "PodPortForwardOptions", CONNECT_VERBS),
        Subresource("proxy", "v1", "PodProxyOptions", PROXY_VERBS),
    ),
    "v1 Service": (Subresource("proxy", "v1", "ServiceProxyOptions", PROXY_VERBS),),
}
"""The CONNECT subresources, which the published API descriptions omit."""

SERVED = frozenset(
    {
        "approval", "binding", "ephemeralcontainers", "eviction", "finalize", "log", "resize",
        "scale", "status", "token",
    }
)  # fmt: skip
"""The subresources that are implemented; the others respond with 501."""
VERSION_RULES: Mapping[str, VersionRules] = {"events.k8s.io/v1 Event": validate_new_event}
DEPRECATIONS = {
    kinds.COMPONENT_STATUS: "v1 ComponentStatus is deprecated in v1.19+",
    kinds.ENDPOINTS: "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
}
RETURN_DELETED_OBJECTS = frozenset(
    {
        kinds.CSI_DRIVER, kinds.CSI_NODE, kinds.DEVICE_CLASS, kinds.DEVICE_TAINT_RULE,
        kinds.PERSISTENT_VOLUME, kinds.PERSISTENT_VOLUME_CLAIM, kinds.POD, kinds.POD_TEMPLATE,
        kinds.RESOURCE_CLAIM, kinds.RESOURCE_CLAIM_TEMPLATE, kinds.RESOURCE_QUOTA,
        kinds.RESOURCE_SLICE, kinds.SERVICE, kinds.SERVICE_ACCOUNT, kinds.STORAGE_CLASS,
        kinds.VOLUME_ATTACHMENT, kinds.VOLUME_ATTRIBUTES_CLASS, kinds.NAMESPACE,
    }
)  # fmt: skip


def built_in(config: StrategyConfig) -> list[Resource]:
    """Every built-in resource that is stored."""
    strategies = build_strategies(config)
    resources = {
        name: _resource(name, kind, row, strategies)
        for (name, row), kind in zip(kinds.rows().items(), kinds.BUILT_IN, strict=True)
        if "delete" in row["verbs"]
    }
    for name, (stored, to_first, to_second) in SECOND_VERSIONS.items():
        second = resources[name]
        to_stored, from_stored = (
            _with_zero_values(resources[stored], to_first),
            _with_zero_values(second, to_second),
        )
        first_schema, second_schema = _schemas(resources[stored], second, to_stored, from_stored)
        first = resources[stored] = replace(
            resources[stored],
            schema=first_schema,
            indexed=resources[stored].selectable | second.selectable,
        )
        resources[name] = replace(
            resources[name],
            schema=second_schema,
            storage_prefix=first.storage_prefix,
            conversion=Conversion(first, to_stored, from_stored, VERSION_RULES.get(name, no_rules)),
            printer=_after(to_stored, first.printer),
        )
    return list(resources.values())


def unstored(handled: Collection[Kind]) -> list[Resource]:
    """Return the resources of the built-in kinds in `handled`, without storage.

    `handled` names the kinds whose requests a handler answers without storing an object, such as
    reviews.
    """
    rows = [
        *zip(kinds.rows().items(), kinds.BUILT_IN, strict=True),
        (("v1 Binding", {"verbs": ["create"]}), BINDING),
    ]
    named = [
        replace(_resource(name, kind, row, {}), storage_prefix="")
        for (name, row), kind in rows
        if kind in handled
    ]
    return named + [resource for resource in measured() if resource.kind in handled]


def _with_zero_values(target: Resource, convert: Convert) -> Convert:
    """Wrap a conversion so that its results have exactly the zero values of the `target`
    version.
    """

    def converted(obj: Object) -> Object:
        result = convert(obj)
        for name in schema_table.find(target.structure.type_name).omitempty.intersection(result):
            if not result[name]:
                del result[name]
        target.structure.fill_zeros(result)
        return result

    return converted


def _schemas(
    first: Resource, second: Resource, to_first: Convert, to_second: Convert
) -> tuple[Schema, Schema]:
    """Return the apply schemas of two versions of a kind, each able to convert to the other."""
    versions = {
        first.kind.api_version: (to_first, first.schema),
        second.kind.api_version: (to_second, second.schema),
    }

    def in_version(obj: Object, api_version: str) -> tuple[Object, Schema] | None:
        if api_version not in versions:
            return None
        convert, its_schema = versions[api_version]
        return obj and convert(copy.deepcopy(obj)), its_schema

    return replace(first.schema, convert=in_version), replace(second.schema, convert=in_version)


def _after(to_stored: Convert, printer: Printer) -> Printer:
    """Wrap a printer so that it converts objects to the storage version before making rows."""

    def cells(obj: Object, now: float) -> list[Any]:
        return printer.cells(to_stored(copy.deepcopy(obj)), now)

    return replace(printer, cells=cells)


def _resource(
    name: str, kind: Kind, row: Mapping[str, Any], strategies: Mapping[Kind, Strategy]
) -> Resource:
    parts = [
        Subresource(part, api_version, body, tuple(verbs), served=part in SERVED)
        for part, (api_version, body, verbs) in row.get("subresources", {}).items()
    ]
    subresources = {part.name: part for part in (*parts, *CONNECTIONS.get(name, ()))}
    strategy = strategies.get(kind) or GenericStrategy(kind, has_status="status" in subresources)
    type_name = schema.type_of(kind)
    return Resource(
        kind=kind,
        names=Names(
            kind.kind.lower(), naming.SHORT_NAMES.get(name, ()), naming.CATEGORIES.get(name, ())
        ),
        verbs=("get", "list") if kind == kinds.COMPONENT_STATUS else tuple(row["verbs"]),
        storage_prefix=f"/registry/{naming.STORAGE_PREFIXES.get(name, kind.plural)}/",
        structure=BuiltInStructure(kind),
        schema=Schema(type_name, schema_table.find, empty=partial(zero_values.empty, type_name)),
        strategy=strategy,
        printer=PRINTERS.get(kind, CREATED_AT),
        subresources=dict(sorted(subresources.items())),
        reset=cache(partial(_reset, strategy)) if "status" in subresources else dict,
        selectable=selectable_fields.of(kind),
        returns_deleted_object=kind in RETURN_DELETED_OBJECTS,
        deprecation=DEPRECATIONS.get(kind, ""),
    )


def _reset(strategy: Strategy) -> Mapping[str, FieldSet]:
    """Return the fields that a write to the object, and a write to its status, cannot change."""
    kept = (f"metadata.{name}" for name in STATUS_METADATA if name not in strategy.status_metadata)
    return {
        "": field_set("status"),
        "status": field_set("spec", "metadata.deletionTimestamp", *kept),
    }
