"""Sets the DisruptionTarget condition on pods that the cluster deletes, and clears stale ones.

A Job's pod failure policy recognizes such pods by that condition.

Source: the Kubernetes document "Disruptions: Pod disruption conditions".
"""

from contextlib import suppress

from podling.controlplane.controllers import fencing
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH, Client
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, disruption, meta, pod_state, timestamps
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object

STALE_SECONDS = 120.0
"""Seconds after which DisruptionTarget is stale if the pod is still not being deleted."""


class StaleDisruptionController(Controller):
    """Clears a pod's stale DisruptionTarget condition, whose setter may have died or changed its
    mind.
    """

    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context, kinds.POD, name="stale-disruption")

    def concerns(self, owner: Object) -> bool:
        return _awaits_deletion(owner)

    async def reconcile(self, key: str) -> Result:
        pod = self.owners.view(key)
        if pod is None or not _awaits_deletion(pod):
            return DONE
        listed, now = pod["status"]["conditions"], self.context.clock()
        since = (conditions.of(pod, disruption.TARGET) or {}).get("lastTransitionTime")
        if since and (left := timestamps.parse_time(since) + STALE_SECONDS - now) > 0:
            return RequeueAfter(left)
        listed = conditions.set_condition(listed, disruption.TARGET, "False", now=now)
        await self.write_status(pod, {**pod["status"], "conditions": listed})
        return DONE


def _awaits_deletion(pod: Object) -> bool:
    """Whether the pod has DisruptionTarget and should be deleted soon.

    Pods terminated by the kubelet are exempt: it stops them without deleting them, and may take
    long.
    """
    target = conditions.of(pod, disruption.TARGET)
    if target is None or target.get("status") != conditions.TRUE:
        return False
    return target.get("reason") != "TerminationByKubelet" and pod_state.is_active(pod)


async def disrupt(
    context: ControllerContext, pod: Object, reason: str, message: str, *, force: bool
) -> None:
    """Set DisruptionTarget on a pod and delete it. Each step is safe to repeat.

    Use `force` if no kubelet will confirm that the pod has stopped.
    """
    client = context.client
    if not (force and meta.is_deleting(pod)):
        target = disruption.target(pod, reason, message, context.clock())
        with suppress(NotFound, Conflict):
            await _patch_status(client, pod, {"conditions": [target]})
    # A grace period of zero would remove the pod without its kubelet's word.
    is_abrupt = pod["spec"].get("terminationGracePeriodSeconds") == 0
    grace = 1 if is_abrupt and fencing.must_run_once(pod) else None
    await _delete(client, pod, 0 if force else grace)
    if force:
        await mark_failed(client, pod)


async def fail_and_remove(
    context: ControllerContext, pod: Object, reason: str, message: str
) -> None:
    """Remove a pod that no kubelet runs any more, so that watchers see it fail first."""
    target = disruption.target(pod, reason, message, context.clock())
    await _fail(context.client, pod, {"conditions": [target]})
    await _delete(context.client, pod, 0)


async def mark_failed(client: Client, pod: Object) -> None:
    """Mark a deleted pod as Failed in place of a kubelet, since a finalizer's owner may wait for
    that.
    """
    if meta.finalizers(pod):
        await _fail(client, pod, {})


async def _fail(client: Client, pod: Object, more: Object) -> None:
    """Set the phase Failed, unless the pod has ended. Its kubelet may be reporting that just now,
    and a Job would repeat work that has succeeded.
    """
    with suppress(NotFound, Conflict):
        while not pod_state.is_finished(pod):
            failed = {"phase": "Failed", "observedGeneration": meta.generation(pod)}
            version = meta.resource_version(pod)
            with suppress(Conflict):
                await _patch_status(client, pod, failed | more, resourceVersion=version)
                return
            newer = await client.get(kinds.POD, meta.name(pod), meta.namespace(pod))
            if meta.uid(newer) != meta.uid(pod) or meta.resource_version(newer) == version:
                return
            pod = newer


async def _delete(client: Client, pod: Object, grace: int | None) -> None:
    name, namespace, uid = meta.name(pod), meta.namespace(pod), meta.uid(pod)
    with suppress(NotFound, Conflict):
        await client.delete(kinds.POD, name, namespace, grace_period_seconds=grace, uid=uid)


async def _patch_status(client: Client, pod: Object, status: Object, **required: str) -> None:
    await client.patch(
        kinds.POD,
        meta.name(pod),
        {"metadata": {"uid": meta.uid(pod), **required}, "status": status},
        meta.namespace(pod),
        content_type=STRATEGIC_MERGE_PATCH,
        subresource="status",
    )
