"""The fields that a version does not know or has behind a disabled gate. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

import orjson

from podling.controlplane.apiserver.emulation.places import Places, type_name
from podling.controlplane.apiserver.resources.structure import BuiltInStructure
from podling.kube import schema, schema_table
from podling.kube.custom.embedded import OBJECT_META
from podling.kube.feature_gates import DISABLED_FIELDS
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings, GatedField
from podling.kube.schema_table import Type
from podling.kube.version_table import NOT_DROPPED_UNTIL, NULL_TIMESTAMPS, POD_STATUS_GATES, Feature

_POD = type_name("Pod")


class Fields:
    """What one version does differently with the fields of the built-in types."""

    def __init__(self, minor: int, lacking: Iterable[Feature]) -> None:
        self.unknown: dict[str, set[str]] = {}
        """The fields that the version's types do not have, by type."""
        self._gated: dict[str, dict[str, tuple[str, Any]]] = {
            name: {field: (gate, None) for field, gate in fields.items()}
            for name, fields in DISABLED_FIELDS.items()
        }
        """The gate and the default of each field that is dropped, by type."""
        self._with_null_timestamps: tuple[str, ...] = ()
        self._keeps_pod_status = False
        self._types: dict[str, Type] = {}
        for row in lacking:
            self._keeps_pod_status |= row.name == POD_STATUS_GATES
            if row.name == NULL_TIMESTAMPS:
                self._with_null_timestamps = (OBJECT_META,)
            for written in row.fields.split():
                place, _, default = written.partition("=")
                short, _, field = place.rpartition(".")
                name = type_name(short, row.package)
                if minor < row.added:
                    self.unknown.setdefault(name, set()).add(field)
                elif minor > NOT_DROPPED_UNTIL.get(place, 0):
                    value = orjson.loads(default or "null")
                    self._gated.setdefault(name, {})[field] = row.name, value
        self._places = Places({*self.unknown, *self._gated, *self._with_null_timestamps})

    def differ_in(self, root: str) -> bool:
        """Whether objects of a type can look different. Their own metadata does not count."""
        fields = schema_table.find(root).fields
        inner = (each.item or each for name, each in fields.items() if name != "metadata")
        return root in self.unknown or any(self._places.occur_in(one.type_name) for one in inner)

    def find(self, name: str) -> Type:
        """Return a type as the version has it."""
        if name not in self.unknown:
            return schema_table.find(name)
        if name not in self._types:
            whole = schema_table.find(name)
            known = {key: one for key, one in whole.fields.items() if key not in self.unknown[name]}
            self._types[name] = replace(whole, fields=known)
        return self._types[name]

    def show(self, root: str, obj: Object) -> None:
        """Change a stored object into what a client of the version sees.

        A gated field stays if a user wrote it while the gate was on, as upstream. In a status, it
        comes from Podling's own controllers and nodes.
        """
        is_hidden = not self._has_free_status(root, obj)
        for name, holder, prefix in self._places.of(root, obj):
            for field in self.unknown.get(name, ()):
                holder.pop(field, None)
            for field, (_, default) in self._gated.get(name, {}).items():
                if holder.get(field) == default or (is_hidden and prefix.startswith("status.")):
                    holder.pop(field, None)
            if name in self._with_null_timestamps:
                holder.setdefault("creationTimestamp", None)

    def remove_unknown(self, root: str, obj: Object) -> Iterator[str]:
        """Remove the unknown fields, and yield their paths.

        Zero values that a client's Go types cannot leave out are removed silently.
        """
        for name, holder, prefix in self._places.of(root, obj):
            for field in sorted(holder.keys() & self.unknown.get(name, ())):
                is_plain = field in schema_table.find(name).omitempty
                if holder.pop(field) or not (is_plain or field in schema_table.zero_values(name)):
                    yield prefix + field

    def gated(self, root: str, obj: Object) -> Iterator[GatedField]:
        """Yield the fields that an object sets although their gates are off."""
        if self._has_free_status(root, obj):
            obj = {"spec": obj.get("spec")}
        for name, holder, prefix in self._places.of(root, obj):
            for field, (gate, default) in self._gated.get(name, {}).items():
                if holder.get(field) not in (None, default):
                    yield GatedField(gate, prefix + field, holder, field)

    def _has_free_status(self, root: str, obj: Object) -> bool:
        """Whether this is a pod whose status no node writes, in a version that keeps all of it."""
        if root != _POD or not self._keeps_pod_status:
            return False
        return type(spec := obj.get("spec")) is dict and not spec.get("nodeName")


class OlderStructure(BuiltInStructure):
    """The `Structure` of a built-in kind in an earlier version."""

    def __init__(self, kind: Kind, fields: Fields) -> None:
        super().__init__(kind)
        self._fields = fields

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        """Gated fields are only reported. The strategy drops them later, because upstream shows
        them to mutating webhooks and records their managers.
        """
        unknown = list(self._fields.remove_unknown(self.type_name, obj))
        findings = super().check(obj, keep_empty=keep_empty)
        findings.unknown += unknown
        for each in findings.gated:
            each.holder[each.name] = each.value
        if not keep_empty and (gated := list(self._fields.gated(self.type_name, obj))):
            findings.gated = gated
            schema.report_gated(findings)
        return findings
