"""Reads all objects of a cluster, with lists only."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

_OTHER_KINDS = [
    kind
    for kind in kinds.STORED
    if kind not in (kinds.POD, kinds.CUSTOM_RESOURCE_DEFINITION)
    # Other versions cover these.
    and kind.api_version not in ("autoscaling/v1", "events.k8s.io/v1")
]


class Key(NamedTuple):
    """The identity of an object, without its API version."""

    group: str
    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {meta.join_key(self.namespace, self.name)}"

    def is_a(self, *wanted: Kind) -> bool:
        return any((self.group, self.kind) == (each.group, each.kind) for each in wanted)


State = dict[Key, Object]


def key_of(kind: Kind, namespace: str, name: str) -> Key:
    return Key(kind.group, kind.kind, namespace, name)


def controller_of(obj: Object) -> Key | None:
    if (owner := meta.controller_of(obj)) is None:
        return None
    group = owner["apiVersion"].rpartition("/")[0]
    return Key(group, owner["kind"], meta.namespace(obj), owner["name"])


def of_kind(state: State, *wanted: Kind) -> State:
    return {key: obj for key, obj in state.items() if key.is_a(*wanted)}


def custom_kinds(state: State) -> Iterator[Kind]:
    """Yield the kind of each CRD in its storage version, which needs no conversion webhook."""
    for definition in of_kind(state, kinds.CUSTOM_RESOURCE_DEFINITION).values():
        spec = definition["spec"]
        names, namespaced = spec["names"], spec["scope"] == "Namespaced"
        if served := [each for each in spec["versions"] if each["served"]]:
            version = max(served, key=lambda each: each["storage"])["name"]
            yield Kind(spec["group"], version, names["kind"], names["plural"], namespaced)


async def read(client: Client, namespace: str = "") -> State:
    """Return the objects of a cluster, or of one namespace. Raises ApiError or TransportError.

    Of the Events, it has only those about pods that could not be created. It has nothing from
    aggregated API servers.
    """

    async def listed(kind: Kind) -> State:
        selector = "reason=FailedCreate" if kind == kinds.EVENT else ""
        with contextlib.suppress(errors.NotFound):  # The cluster does not serve this kind.
            found = await client.list(kind, namespace, field_selector=selector)
            return {key_of(kind, meta.namespace(obj), meta.name(obj)): obj for obj in found.items}
        return {}

    # Pods come first, so that the owners of all of them are among what is read later.
    state = await listed(kinds.POD) | await listed(kinds.CUSTOM_RESOURCE_DEFINITION)
    for kind in (*_OTHER_KINDS, *custom_kinds(state)):
        if kind.namespaced or not namespace:
            state |= await listed(kind)
    return {key: obj for key, obj in state.items() if namespace in ("", key.namespace)}
