"""The namespace controller, which empties a terminating namespace and then finalizes it.

A terminating namespace is held by its finalizer `kubernetes`. Its contents are deleted kind by
kind, pods first. While anything remains (pods that are stopping, objects with finalizers) or cannot
be deleted, its conditions say so. When nothing is left, the finalizer is removed through
`/finalize`.

Source: the Kubernetes document "Namespaces", pkg/controller/namespace/deletion.
"""

from collections.abc import Sequence

from podling.controlplane.controllers import batches
from podling.controlplane.controllers.batches import FAILURES, Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.housekeeping.namespace_conditions import (
    Remaining,
    plan_conditions,
)
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.kinds import Kind
from podling.kube.objects import meta, timestamps
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object

FINALIZER = "kubernetes"
RECHECK = 15.0
"""Seconds between rechecks of the remaining contents. Informers report deletions sooner."""
REDISCOVER = 5.0
"""Seconds between attempts while an aggregated API server is unavailable."""
AT_A_TIME = 50
"""Most concurrent deletions."""


def deletion_order(served: Sequence[Kind]) -> list[Kind]:
    """Order the namespaced kinds for deletion.

    Pods go before the objects that they may need while stopping. Events go last, since deletions
    cause some.
    """
    weight = {kinds.POD: -1, kinds.EVENT: 1, kinds.EVENTS_EVENT: 1}
    namespaced = [kind for kind in served if kind.namespaced]
    return sorted(namespaced, key=lambda kind: weight.get(kind, 0))


class NamespaceController(KeyController):
    """Deletes the contents of each terminating namespace, and then removes its finalizer."""

    name = "namespace"

    def __init__(
        self, context: ControllerContext, workers: int, served: ServedKinds, delay: float
    ) -> None:
        """`delay` is the seconds for which a deleted namespace keeps its contents."""
        super().__init__(context, workers)
        self._context = context
        self._client = context.client
        self._served = served
        self._delay = delay
        self._namespaces = context.informers.informer(kinds.NAMESPACE)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._namespaces, self._reconciler.enqueue)
        await self._served.observe(self._content_changed)

    async def stop(self) -> None:
        self._served.end(self._content_changed)
        await super().stop()

    def _content_changed(self, kind: Kind, informer: Informer, key: str) -> None:
        """Enqueue a terminating namespace when its last object is gone."""
        if informer.resource_version(key):
            return
        namespace, _ = meta.split_key(key)
        found = self._namespaces.get(namespace)
        if found is not None and meta.is_deleting(found):
            self._reconciler.enqueue(namespace)

    async def _reconcile(self, key: str) -> Result:
        namespace = self._namespaces.get(key)
        if namespace is None or not meta.is_deleting(namespace):
            return DONE
        if FINALIZER not in (namespace["spec"].get("finalizers") or ()):
            return DONE
        deleted = timestamps.parse_time(namespace["metadata"]["deletionTimestamp"])
        if 0 < (left := deleted + self._delay - self._context.clock()) <= self._delay:
            return RequeueAfter(left)
        await self._served.refresh()
        # An unavailable aggregated server may hold objects, which a new namespace would inherit.
        stale = self._served.stale
        remaining, failures = await self._delete_contents(key, stale)
        try:
            namespace = await self._report(namespace, remaining, failures, stale)
            if not (remaining or failures or stale):
                await self._finalize(namespace)
        except NotFound:
            return DONE
        if failures:
            raise failures[0]
        if stale:
            return RequeueAfter(REDISCOVER, repeats=True)
        return RequeueAfter(RECHECK, repeats=True) if remaining else DONE

    async def _delete_contents(
        self, namespace: str, stale: Sequence[str]
    ) -> tuple[dict[Kind, list[Object]], list[Failure]]:
        """Delete a namespace's contents, and return the objects that remain and the errors.

        A kind that cannot be deleted does not block the others, but all kinds wait for the pods to
        go.
        """
        remaining: dict[Kind, list[Object]] = {}
        failures: list[Failure] = []
        for kind in deletion_order(self._served.kinds):
            if kind.api_version in stale:
                continue
            try:
                if left := await self._delete_kind(kind, namespace):
                    remaining[kind] = left
            except FAILURES as error:
                failures.append(error)
            if kind == kinds.POD and (remaining or failures):
                break
        return remaining, failures

    async def _delete_kind(self, kind: Kind, namespace: str) -> list[Object]:
        found = (await self._client.list(kind, namespace)).items
        fresh = [obj for obj in found if not meta.is_deleting(obj)]
        if not fresh:
            return found

        # The restore of a snapshot can bring the namespace back. It then rewrites the contents,
        # so a deletion that is conditional on their listed versions spares them.
        if not await self._is_terminating(namespace):
            return found

        async def delete(obj: Object) -> None:
            if not await self._delete(kind, obj, meta.resource_version(obj)) and (
                await self._is_terminating(namespace)
            ):
                await self._delete(kind, obj, None)

        for start in range(0, len(fresh), AT_A_TIME):
            failure = await batches.all_of(fresh[start : start + AT_A_TIME], delete, self.name)
            if failure is not None:
                raise failure
        return (await self._client.list(kind, namespace)).items

    async def _is_terminating(self, namespace: str) -> bool:
        try:
            return meta.is_deleting(await self._client.get(kinds.NAMESPACE, namespace))
        except NotFound:
            return False

    async def _delete(self, kind: Kind, obj: Object, resource_version: str | None) -> bool:
        """Return False if the object has changed."""
        try:
            await self._client.delete(
                kind,
                meta.name(obj),
                meta.namespace(obj),
                uid=meta.uid(obj),
                resource_version=resource_version,
                propagation_policy="Background",
            )
        except NotFound:
            return True
        except Conflict:
            return False
        return True

    async def _report(
        self,
        namespace: Object,
        remaining: Remaining,
        failures: Sequence[Failure],
        stale: Sequence[str],
    ) -> Object:
        status = namespace.get("status") or {}
        now = self._context.clock()
        listed = plan_conditions(namespace, remaining, map(str, failures), now, stale)
        if listed == status.get("conditions"):
            return namespace
        updated = {**status, "phase": "Terminating", "conditions": listed}
        return await self._client.update(
            kinds.NAMESPACE, {**namespace, "status": updated}, "status"
        )

    async def _finalize(self, namespace: Object) -> None:
        left = [one for one in namespace["spec"]["finalizers"] if one != FINALIZER]
        finalized = {**namespace, "spec": {**namespace["spec"], "finalizers": left}}
        await self._client.update(kinds.NAMESPACE, finalized, "finalize")
