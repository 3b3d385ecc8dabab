"""Resolves an owner reference to the owner's state: present, absent, waiting or unresolvable.

An owner is either in its dependent's namespace or cluster-scoped:

    pod web/p           names  replica set web/r     looked up in web
    pod web/p           names  node n                looked up in no namespace
    config map web/c    names  config map db/d       looked up in web, so it is absent
    namespace web       names  config map db/d       cannot be looked up: never collected for it

The cache is enough to show that an owner exists and is staying. Any other state may get the
dependent deleted, so it is confirmed by a live GET. An owner whose kind is not served is absent if
that kind's CRD was deleted, and unresolved otherwise.

Source: pkg/controller/garbagecollector, `isDangling`.
"""

from collections.abc import Hashable
from enum import Enum

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.housekeeping.owner_graph import (
    FOREGROUND,
    Node,
    OwnerGraph,
    revision_of,
)
from podling.controlplane.controllers.housekeeping.removed_kinds import RemovedKinds
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object

REMEMBERED = 1000
"""Most absent owners, and most reported invalid references, that are remembered."""


class Owner(Enum):
    """The state of an owner that a reference names."""

    SOLID = "there, and staying"
    ABSENT = "not there"
    ORPHANING = "not there, and deleted without its dependents"
    WAITING = "deleting its dependents before itself"
    UNRESOLVED = "nowhere to be looked up, so never known to be gone"


class OwnerLookup:
    """Resolves the references of objects to the states of their owners."""

    def __init__(self, context: ControllerContext, graph: OwnerGraph, served: ServedKinds) -> None:
        self._client = context.client
        self._recorder = context.recorder
        self._graph = graph
        self._served = served
        self._removed = RemovedKinds(context)
        #: Keyed by where the owner was looked up, since a UID that is absent in one place may exist
        #: in another. The value is a revision at which it was still absent: the restore of a
        #: snapshot can bring an owner back, followed by its dependents.
        self._absent = _Recent()
        self._reported = _Recent()

    async def start(self) -> None:
        await self._removed.start()

    def stop(self) -> None:
        self._removed.stop()

    async def state(self, reference: Object, dependent: Object) -> Owner:
        """Return the state of a dependent's owner. Raises ApiError or TransportError if the lookup
        fails.
        """
        type_ = reference.get("apiVersion", ""), reference.get("kind", "")
        kind = self._served.find(*type_)
        if kind is None:
            return Owner.ABSENT if await self._removed.is_removed(*type_) else Owner.UNRESOLVED
        await self._removed.record(kind)
        namespace, uid = meta.namespace(dependent), reference.get("uid", "")
        known = self._graph.get(uid)
        if kind.namespaced and (not namespace or _is_elsewhere(known, namespace)):
            self._report(reference, dependent)
        if kind.namespaced and not namespace:
            return Owner.UNRESOLVED
        key = meta.join_key(namespace if kind.namespaced else "", reference.get("name", ""))
        if known is not None and (known.kind, known.key) == (kind, key):
            if not known.is_deleting_dependents:
                return Owner.SOLID
        elif revision_of(dependent) <= self._absent.get((kind, key, uid), -1):
            return Owner.ABSENT
        return await self._ask(kind, key, uid)

    async def _ask(self, kind: Kind, key: str, uid: str) -> Owner:
        namespace, name = meta.split_key(key)
        revision = self._graph.revision
        try:
            owner = await self._client.get(kind, name, namespace)
        except NotFound:
            owner = {}
        if meta.uid(owner) != uid:
            self._absent.add((kind, key, uid), revision)
            return Owner.ABSENT
        waits = meta.is_deleting(owner) and FOREGROUND in meta.finalizers(owner)
        return Owner.WAITING if waits else Owner.SOLID

    def _report(self, reference: Object, dependent: Object) -> None:
        """Record an Event for an owner in another namespace, once for each reference."""
        uid, namespace = reference.get("uid", ""), meta.namespace(dependent)
        if not self._reported.add((meta.uid(dependent), uid)):
            return
        owner = (
            f"[{reference.get('apiVersion')}/{reference.get('kind')}, namespace: {namespace}, "
            f"name: {reference.get('name')}, uid: {uid}]"
        )
        text = f'ownerRef {owner} does not exist in namespace "{namespace}"'
        self._recorder.event(dependent, WARNING, "OwnerRefInvalidNamespace", text)


def _is_elsewhere(owner: Node | None, namespace: str) -> bool:
    """Return whether the owner is known to be in a different namespace."""
    return owner is not None and meta.split_key(owner.key)[0] not in ("", namespace)


class _Recent:
    """The most recent entries, each with a number."""

    def __init__(self) -> None:
        self._things: dict[Hashable, int] = {}

    def get(self, thing: Hashable, default: int) -> int:
        return self._things.get(thing, default)

    def add(self, thing: Hashable, number: int = 0) -> bool:
        """Add or update an entry, and return whether it was new."""
        is_new = thing not in self._things
        self._things[thing] = number
        if len(self._things) > REMEMBERED:
            del self._things[next(iter(self._things))]
        return is_new
