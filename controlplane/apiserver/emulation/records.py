"""The catalog that clients of an earlier version see, derived from the server's own."""

import copy
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from typing import cast

from podling.controlplane.apiserver.emulation.fields import Fields, OlderStructure
from podling.controlplane.apiserver.emulation.strategy import OlderStrategy, Writes
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Conversion, Resource
from podling.controlplane.apiserver.resources.structure import BuiltInStructure
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.kube.version_table import ENDPOINTS_WARNING
from podling.kube.versions import Version


class OlderRecords:
    """Keeps `catalogue` in step with the server's own, as CRDs come and go."""

    def __init__(self, newest: Catalogue, version: Version) -> None:
        lacking = version.lacking()
        self.fields = Fields(version.minor, lacking)
        self._writes = Writes(version.minor, lacking, self.fields)
        self._absent = {name for row in lacking for name in row.resources.split()}
        self._without_generation = {row.generation for row in lacking}
        self.catalogue = Catalogue(self._served(newest))
        newest.subscribe(self._follow)

    def _follow(self, old: Sequence[Resource], new: Sequence[Resource]) -> None:
        self.catalogue.replace(old, self._served(new))

    def _served(self, resources: Iterable[Resource]) -> Iterator[Resource]:
        for resource in resources:
            if not isinstance(resource.structure, BuiltInStructure):
                yield resource
            elif resource.kind.plural not in self._absent:
                yield self._older(resource)

    def _older(self, newest: Resource) -> Resource:
        kind, parts = newest.kind, newest.subresources
        older = replace(
            newest,
            structure=OlderStructure(kind, self.fields),
            schema=replace(newest.schema, find=self.fields.find),
            subresources={n: parts[n] for n in parts if f"{kind.plural}/{n}" not in self._absent},
        )
        if kind == kinds.ENDPOINTS and ENDPOINTS_WARNING in self._writes.off:
            older = replace(older, deprecation="")
        is_review = kind.kind.endswith("Review")
        if not (newest.is_stored or is_review):
            return older
        strategy = cast(Strategy, OlderStrategy(newest.hub.strategy, self._writes))
        hub = replace(newest.hub, strategy=strategy)
        has_generation = kind.plural not in self._without_generation
        if has_generation and not (is_review or self.fields.differ_in(hub.structure.type_name)):
            if newest.conversion is None:
                return replace(older, strategy=strategy)
            return replace(older, conversion=replace(newest.conversion, stored=hub))
        return self._converting(older, hub, has_generation=has_generation)

    def _converting(self, older: Resource, hub: Resource, *, has_generation: bool) -> Resource:
        """Return a record that hides what the version lacks, before any other conversion."""
        inner = older.conversion or Conversion(hub, _unchanged, _unchanged)

        def from_stored(obj: Object) -> Object:
            self.fields.show(hub.structure.type_name, obj)
            if not has_generation:
                obj["metadata"].pop("generation", None)
            return inner.from_stored(obj)

        @cache
        def empty() -> Object:
            obj = copy.deepcopy(older.schema.empty())
            self.fields.show(older.structure.type_name, obj)
            return obj

        return replace(
            older,
            conversion=replace(inner, stored=hub, from_stored=from_stored),
            schema=replace(older.schema, empty=empty),
            is_emulated=True,
        )


def _unchanged(obj: Object) -> Object:
    return obj
