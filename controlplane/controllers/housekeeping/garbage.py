"""The garbage collector, which deletes objects whose owners are all gone.

    background   the owner is deleted first; then its dependents are found and deleted
    foreground   the owner waits (finalizer foregroundDeletion) until its dependents are gone
    orphan       the owner waits (finalizer orphan) until its dependents no longer name it

Owner references may form a cycle. The last object that a foreground deletion reaches then stops
blocking its owners. As upstream, a cycle stays if a user has deleted all of it that way.

Source: the Kubernetes document "Garbage collection", pkg/controller/garbagecollector.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.housekeeping.orphaning_owners import OrphaningOwners
from podling.controlplane.controllers.housekeeping.owner_graph import (
    FOREGROUND,
    ORPHAN,
    Node,
    OwnerGraph,
)
from podling.controlplane.controllers.housekeeping.owner_lookup import Owner, OwnerLookup
from podling.controlplane.controllers.served_kinds import PERIOD, ServedKinds
from podling.kube.control.informer import Informer
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.kinds import POD, Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object

SYNC_SECONDS = 30.0
"""Seconds that a new collector waits for kinds that cannot be listed, as when conversion fails."""
SYNC_CHECK_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class GarbagePlan:
    """The garbage collector's decision about one object that has owners."""

    delete: str = ""
    """The propagation policy to delete the object with; empty if it stays."""
    keep: tuple[Object, ...] | None = None
    """The owner references to keep, if some must be removed."""


def plan_dependent(
    node: Node, owners: Sequence[tuple[Object, Owner]], *, has_dependents: bool
) -> GarbagePlan:
    """Decide whether to delete an object or trim its owner references, given its owners' states."""
    states = {state for _, state in owners}
    if Owner.ORPHANING in states:
        return GarbagePlan(keep=tuple(one for one, state in owners if state is not Owner.ORPHANING))
    if node.deleting or not owners or Owner.UNRESOLVED in states or states == {Owner.SOLID}:
        return GarbagePlan()
    if Owner.SOLID in states:
        return GarbagePlan(keep=tuple(one for one, state in owners if state is Owner.SOLID))
    if has_dependents and Owner.WAITING in states:
        return GarbagePlan(delete="Foreground")
    if ORPHAN in node.finalizers:
        return GarbagePlan(delete="Orphan")
    if FOREGROUND in node.finalizers:
        return GarbagePlan(delete="Foreground")
    return GarbagePlan(delete="Background")


class GarbageCollector(KeyController):
    """Deletes objects whose owners are gone, and finishes orphan and foreground deletions, by
    UID.
    """

    name = "garbage"

    def __init__(self, context: ControllerContext, workers: int, served: ServedKinds) -> None:
        super().__init__(context, workers)
        self._client = context.client
        self._served = served
        self._graph = OwnerGraph()
        self._owners = OwnerLookup(context, self._graph, served)
        self._orphaning = OrphaningOwners(context.client, self._graph, served)
        self._sync_deadline = 0.0

    async def _subscribe(self) -> None:
        self._sync_deadline = asyncio.get_running_loop().time() + SYNC_SECONDS
        await self._owners.start()
        await self._served.observe(self.observe)

    async def stop(self) -> None:
        self._served.end(self.observe)
        self._owners.stop()
        await super().stop()

    def observe(self, kind: Kind, informer: Informer, key: str) -> None:
        """Update the owner graph for a changed object, and enqueue the UIDs that it affects."""
        obj = informer.view(key)
        if obj is not None and not meta.is_deleting(obj):
            self._orphaning.discard(meta.uid(obj))
        for uid in sorted(self._graph.observe(kind, key, obj)):
            self._reconciler.enqueue(uid)

    async def _reconcile(self, uid: str) -> Result:
        node = self._graph.get(uid)
        if node is None:
            return DONE
        is_orphaning = node.deleting and ORPHAN in node.finalizers
        if is_orphaning and not self._served.has_discovered:
            await self._served.refresh()
        if (is_orphaning or node.is_deleting_dependents) and self._may_miss_dependents():
            return RequeueAfter(SYNC_CHECK_SECONDS, repeats=True)
        try:
            if is_orphaning:
                await self._orphan_dependents(node)
            elif node.is_deleting_dependents:
                await self._finish_foreground(node)
            elif node.owners:
                return await self._check_owners(node)
        except NotFound:
            return DONE
        return DONE

    def _may_miss_dependents(self) -> bool:
        """Whether the graph is still being filled."""
        is_new = asyncio.get_running_loop().time() < self._sync_deadline
        return is_new and not self._served.is_synced

    async def _check_owners(self, node: Node) -> Result:
        obj = self._read(node)
        if obj is None:
            return DONE
        owners = [(one, await self._state(one, obj)) for one in meta.owner_references(obj)]
        has_dependents = any(True for _ in self._graph.dependents(node.uid))
        plan = plan_dependent(node, owners, has_dependents=has_dependents)
        if plan.keep is not None:
            kept = {"ownerReferences": list(plan.keep)}
            await self._patch(node, kept, meta.resource_version(obj))
        if plan.delete and self._may_close_cycle(node, owners):
            loose = [
                one | {"blockOwnerDeletion": False} if one.get("blockOwnerDeletion") else one
                for one, _ in owners
            ]
            obj = await self._patch(node, {"ownerReferences": loose}, meta.resource_version(obj))
        if plan.delete and obj is not None:
            await self._delete(node, plan.delete, obj)
        # An owner may come and go before its kind is discovered, and then no event will show it.
        unresolved = any(state is Owner.UNRESOLVED for _, state in owners)
        return RequeueAfter(PERIOD, repeats=True) if unresolved else DONE

    async def _state(self, reference: Object, dependent: Object) -> Owner:
        state = await self._owners.state(reference, dependent)
        if state is Owner.ABSENT and await self._orphaning.includes(reference.get("uid", "")):
            return Owner.ORPHANING
        return state

    def _may_close_cycle(self, node: Node, owners: Sequence[tuple[Object, Owner]]) -> bool:
        """Whether both an owner and a dependent of the object are deleted in the foreground.

        Upstream takes that for a cycle, and lets the owners go without waiting for the object.
        """
        return any(state is Owner.WAITING for _, state in owners) and any(
            each.is_deleting_dependents for each in self._graph.dependents(node.uid)
        )

    async def _finish_foreground(self, node: Node) -> None:
        """Enqueue the owner's remaining dependents, and remove its finalizer once none blocks
        it.
        """
        for dependent in self._graph.dependents(node.uid):
            if not dependent.deleting:
                self._reconciler.enqueue(dependent.uid)
        if not self._graph.blocking(node.uid):
            await self._drop_finalizer(node, FOREGROUND)

    async def _orphan_dependents(self, node: Node) -> None:
        await self._orphaning.add(node.uid)
        # Upstream releases all at once, so a StatefulSet never counts its pods while they leave.
        for dependent in sorted(self._graph.dependents(node.uid), key=lambda one: one.kind == POD):
            obj = self._read(dependent)
            if obj is None:
                continue
            kept = [one for one in meta.owner_references(obj) if one.get("uid") != node.uid]
            await self._patch(dependent, {"ownerReferences": kept}, meta.resource_version(obj))
        await self._drop_finalizer(node, ORPHAN)

    async def _drop_finalizer(self, node: Node, finalizer: str) -> None:
        obj = self._read(node)
        if obj is None or finalizer not in meta.finalizers(obj):
            return
        kept = [one for one in meta.finalizers(obj) if one != finalizer]
        await self._patch(node, {"finalizers": kept}, meta.resource_version(obj))

    def _read(self, node: Node) -> Object | None:
        """Return the cached object, or None if it is gone or was replaced by one with another UID.

        Every write to it is conditional on its resourceVersion.
        """
        informer = self._served.informer(node.kind)
        obj = None if informer is None else informer.get(node.key)
        return obj if obj is not None and meta.uid(obj) == node.uid else None

    async def _patch(self, node: Node, metadata: Object, resource_version: str) -> Object | None:
        namespace, name = meta.split_key(node.key)
        conditional = {**metadata, "uid": node.uid, "resourceVersion": resource_version}
        try:
            return await self._client.patch(node.kind, name, {"metadata": conditional}, namespace)
        except NotFound:
            return None

    async def _delete(self, node: Node, policy: str, obj: Object) -> None:
        namespace, name = meta.split_key(node.key)
        try:
            await self._client.delete(
                node.kind,
                name,
                namespace,
                propagation_policy=policy,
                uid=node.uid,
                resource_version=meta.resource_version(obj),
            )
        except NotFound:
            return
