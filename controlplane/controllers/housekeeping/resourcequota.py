"""The ResourceQuota controller, which recomputes `status.used`; API servers only ever add to it.

An API server writes an object and its quota charge in one transaction. So a sum over the objects
that exist after the quota was read is correct as long as nobody has written the quota since.

Source: the page "Resource Quotas", pkg/controller/resourcequota.
"""

from collections.abc import Iterable

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.indexes import NAMESPACE_INDEX, by_namespace
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.kinds import Kind
from podling.kube.objects import meta, pod_state, resource_lists
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import ZERO
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota.evaluator import Evaluator
from podling.kube.quota.evaluators import evaluator_of

SETTLE_SECONDS = 0.1
"""Seconds to wait for more object changes before recounting."""
RESYNC_SECONDS = 300.0
"""Seconds between recounts without any change, because pods of lost nodes stop counting over
time.
"""


class ResourceQuotaController(KeyController):
    """Recomputes the status of each ResourceQuota from the objects in its namespace."""

    name = "resourcequota"

    def __init__(self, context: ControllerContext, workers: int, served: ServedKinds) -> None:
        super().__init__(context, workers)
        self._context = context
        self._served = served
        self._quotas = context.informers.informer(kinds.RESOURCE_QUOTA)
        self._quotas.add_index(NAMESPACE_INDEX, by_namespace)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._quotas, self._quota_changed)
        await self._served.observe(self._object_changed)

    async def stop(self) -> None:
        self._served.end(self._object_changed)
        await super().stop()

    def _quota_changed(self, key: str) -> None:
        """Enqueue a quota, immediately if its status is outdated, since API servers refuse writes
        until then.
        """
        quota = self._quotas.get(key)
        if quota is not None and _hard(quota) != (quota.get("status") or {}).get("hard"):
            self._reconciler.enqueue(key)
        else:  # what was charged to it may be gone already
            self._reconciler.enqueue_soon(key, SETTLE_SECONDS)

    def _object_changed(self, kind: Kind, informer: Informer, key: str) -> None:
        namespace, _ = meta.split_key(key)
        quotas = self._quotas.by_index(NAMESPACE_INDEX, namespace) if namespace else ()
        evaluator = evaluator_of(kind) if quotas else None
        if evaluator is None:
            return
        if _goes_unnoticed(kind, informer.previous(key), informer.view(key)):
            return
        for quota in quotas:
            if evaluator.matching(_hard(quota)):
                self._reconciler.enqueue_soon(meta.key(quota), SETTLE_SECONDS)

    async def _reconcile(self, key: str) -> Result:
        quota = self._quotas.get(key)
        if quota is None:
            return DONE
        hard, status = _hard(quota), quota.get("status") or {}
        counted = {
            kind: evaluator
            for kind in self._served.kinds
            if (evaluator := evaluator_of(kind)) and evaluator.matching(hard)
        }
        known = ((each, self._cached(kind, quota)) for kind, each in counted.items())
        used = self._sum(quota, known)
        if status.get("hard") == hard and resource_lists.parse(status.get("used")) == used:
            return RequeueAfter(RESYNC_SECONDS, repeats=True)
        # The caches may be behind, so the usage that is written is counted from fresh lists.
        newest = [(each, await self._listed(kind, quota)) for kind, each in counted.items()]
        used = self._sum(quota, newest)
        status = {"hard": hard, "used": resource_lists.dump(used)}
        try:
            await self._context.client.update(
                kinds.RESOURCE_QUOTA, {**quota, "status": status}, "status"
            )
        except NotFound:
            return DONE
        return RequeueAfter(RESYNC_SECONDS, repeats=True)

    def _cached(self, kind: Kind, quota: Object) -> list[Object]:
        informer, prefix = self._served.informer(kind), f"{meta.namespace(quota)}/"
        keys = informer.keys() if informer else ()
        found = (informer.get(key) for key in keys if informer and key.startswith(prefix))
        return [obj for obj in found if obj is not None]

    async def _listed(self, kind: Kind, quota: Object) -> list[Object]:
        return (await self._context.client.list(kind, meta.namespace(quota))).items

    def _sum(
        self, quota: Object, objects: Iterable[tuple[Evaluator, Iterable[Object]]]
    ) -> ResourceList:
        """Return the total usage of the quota's limited resources by the objects in its scopes."""
        used: ResourceList = {}
        now, hard = self._context.clock(), _hard(quota)
        for evaluator, found in objects:
            limited = evaluator.matching(hard)
            total = dict.fromkeys(limited, ZERO)
            for obj in found:
                if evaluator.is_for(quota, obj):
                    usage = resource_lists.select(evaluator.usage(obj, now), limited)
                    total = resource_lists.add(total, usage)
            used = resource_lists.add(used, total)
        return resource_lists.select(used, hard)


def _goes_unnoticed(kind: Kind, before: Object | None, after: Object | None) -> bool:
    """Whether upstream's update filter leaves a change to the next recount, as it does with a
    removed node port, or a resize that no kubelet has reported.
    """
    if before is None or after is None or meta.uid(before) != meta.uid(after):
        return False
    if kind == kinds.SERVICE:
        return bool(before["spec"].get("type") == after["spec"].get("type"))
    return kind == kinds.POD and _noticed_of(before) == _noticed_of(after)


def _noticed_of(pod: Object) -> object:
    status = pod.get("status") or {}
    containers = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    return (
        pod_state.is_finished(pod),
        meta.metadata(pod).get("deletionTimestamp"),
        "activeDeadlineSeconds" in pod["spec"],
        [each["resources"] for each in containers if each.get("resources")],
    )


def _hard(quota: Object) -> Object:
    return (quota.get("spec") or {}).get("hard") or {}
