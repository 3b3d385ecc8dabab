"""The arguments and attributes that `Kind` had in the first release.

They now belong to the API server's `Resource`, which supplies them for the built-in kinds.
"""

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from podling.controlplane.apiserver.resources import built_in, record
from podling.controlplane.apiserver.strategies.built_in import StrategyConfig
from podling.kube.kinds import Kind

ALL_VERBS = record.ALL_VERBS
CONNECT_VERBS = built_in.CONNECT_VERBS
PROXY_VERBS = built_in.PROXY_VERBS
EDIT_VERBS = ("get", "patch", "update")


@dataclass(frozen=True, slots=True)
class Subresource:
    """A part of an object with a path of its own, such as `status`."""

    name: str
    group: str
    version: str
    kind: str
    verbs: tuple[str, ...] = EDIT_VERBS
    served: bool = True

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version


@dataclass(frozen=True, slots=True)
class Details:
    """The old fields of `Kind`, in their old order."""

    group: str
    version: str
    kind: str
    plural: str
    singular: str
    namespaced: bool
    storage_prefix: str
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ALL_VERBS
    subresources: tuple[Subresource, ...] = ()
    selectable_fields: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    selectable_defaults: Mapping[str, str] = field(default_factory=dict)

    def storage_key(self, namespace: str, name: str) -> bytes:
        return self.storage_range(namespace) + name.encode()

    def storage_range(self, namespace: str = "") -> bytes:
        within = f"{namespace}/" if namespace and self.namespaced else ""
        return f"{self.storage_prefix}{within}".encode()

    @property
    def served_subresources(self) -> tuple[Subresource, ...]:
        return tuple(part for part in self.subresources if part.served)

    def subresource(self, name: str) -> Subresource | None:
        return next((part for part in self.subresources if part.name == name), None)


_described: dict[Kind, Details] = {}


def described(*args: Any, **kwargs: Any) -> Kind:
    """Create a `Kind` from its old arguments, and remember those that it no longer has fields
    for.
    """
    details = Details(*args, **kwargs)
    kind = Kind(details.group, details.version, details.kind, details.plural, details.namespaced)
    _described[kind] = details
    return kind


def of(kind: Kind) -> Details:
    """Return the old fields of `kind`: from `described`, the API server, or Kubernetes'
    defaults.
    """
    known = _described.get(kind) or _built_in().get(kind)
    return known or _details(kind, kind.kind.lower(), f"/registry/{kind.group}/{kind.plural}/")


@functools.cache
def _built_in() -> dict[Kind, Details]:
    return {
        each.kind: _details(
            each.kind,
            each.names.singular,
            each.storage_prefix,
            short_names=each.names.short,
            categories=each.names.categories,
            verbs=each.verbs,
            subresources=tuple(
                Subresource(part.name, part.group, part.version, part.kind, part.verbs, part.served)
                for part in each.subresources.values()
            ),
            selectable_fields=each.selectable.paths,
            selectable_defaults=each.selectable.defaults,
        )
        for each in built_in.built_in(StrategyConfig())
    }


def _details(kind: Kind, singular: str, storage_prefix: str, **others: Any) -> Details:
    names = (kind.group, kind.version, kind.kind, kind.plural, singular)
    return Details(*names, kind.namespaced, storage_prefix, **others)
