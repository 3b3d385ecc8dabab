"""Deletes a pod for reasons of the cluster, and says so in its status, for as long as it holds.

A Job's failure policy tells such pods by the condition DisruptionTarget.
Source: the Kubernetes document "Disruptions: Pod disruption conditions".
"""

from contextlib import suppress

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH, Client
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, disruption, meta, timestamps
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object

STALE_SECONDS = 120.0
"""After which a pod that was to be disrupted, and is not being deleted, is taken to stay."""


class StaleDisruptionController(Controller):
    """Reconciles the keys of pods: whoever set the condition may have died, or changed its mind."""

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
    """A kubelet ends a pod without deleting it, and takes as long as that needs."""
    target = conditions.of(pod, disruption.TARGET)
    if target is None or target.get("status") != conditions.TRUE:
        return False
    return target.get("reason") != "TerminationByKubelet" and pod_state.is_active(pod)


async def disrupt(
    context: ControllerContext, pod: Object, reason: str, message: str, *, force: bool
) -> None:
    """`force`: no kubelet will confirm that the pod has stopped. Each step may be repeated."""
    client = context.client
    if pod_state.is_active(pod) and conditions.status_of(pod, disruption.TARGET) != "True":
        now = context.clock()
        target = conditions.set_condition((), disruption.TARGET, "True", reason, message, now)
        await _patch_status(client, pod, {"conditions": target})
    with suppress(NotFound, Conflict):
        await client.delete(
            kinds.POD,
            meta.name(pod),
            meta.namespace(pod),
            grace_period_seconds=0 if force else None,
            uid=meta.uid(pod),
        )
    if force:
        await mark_failed(client, pod)


async def mark_failed(client: Client, pod: Object) -> None:
    """End a deleted pod in place of a kubelet: the owner of a finalizer may wait for its end."""
    if meta.finalizers(pod) and not pod_state.is_finished(pod):
        await _patch_status(client, pod, {"phase": "Failed"})


async def _patch_status(client: Client, pod: Object, status: Object) -> None:
    with suppress(NotFound, Conflict):
        await client.patch(
            kinds.POD,
            meta.name(pod),
            {"metadata": {"uid": meta.uid(pod)}, "status": status},
            meta.namespace(pod),
            content_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )
