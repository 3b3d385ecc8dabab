"""Releases the ResourceClaims of pods that are done.

a consumer has ended or is gone        its reservation is removed
that was the last one                  the devices are deallocated, the finalizer removed
the claim was generated for that pod   it is deleted, although the pod may stay
"""

import contextlib

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.devices.pod_claims import POD_CLAIM_NAME, claims_and_templates
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta, resource_claims
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.resource_claims import FINALIZER


def plan_status(claim: Object, remaining: list[Object]) -> Object | None:
    """Return the claim's status with only the `remaining` consumers, or None if it is unchanged.

    An allocation without the finalizer was not made by the scheduler, and is kept.
    """
    changed = remaining != resource_claims.consumers(claim)
    unused = not remaining and (changed or meta.is_deleting(claim))
    if unused and FINALIZER in meta.finalizers(claim):
        return {}
    return {**claim["status"], "reservedFor": remaining} if changed else None


class ClaimReleaseController(Controller):
    """Removes finished pods from each ResourceClaim's reservations, and deallocates unused
    claims.
    """

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.RESOURCE_CLAIM, workers=workers)
        self._pods = context.informers.informer(kinds.POD)
        self.also(self._pods, claims_and_templates)

    async def reconcile(self, key: str) -> Result:
        claim = self.owners.get(key)
        if claim is not None:
            with contextlib.suppress(NotFound):
                await self._release(claim)
                await self._delete_if_generated(claim)
        return DONE

    async def _release(self, claim: Object) -> None:
        client = self.context.client
        remaining = [
            each
            for each in resource_claims.consumers(claim)
            if each.get("apiGroup")
            or each["resource"] != "pods"
            or not await self._is_done(meta.namespace(claim), each)
        ]
        status = plan_status(claim, remaining)
        if status is not None:
            claim = await client.update(self.kind, {**claim, "status": status}, "status")
        if status == {}:
            claim["metadata"]["finalizers"].remove(FINALIZER)
            await client.update(self.kind, claim)

    async def _delete_if_generated(self, claim: Object) -> None:
        owner, namespace = meta.controller_of(claim) or {}, meta.namespace(claim)
        generated = POD_CLAIM_NAME in meta.annotations(claim) and owner.get("kind") == "Pod"
        if generated and not meta.is_deleting(claim) and await self._is_done(namespace, owner):
            name, uid = meta.name(claim), meta.uid(claim)
            await self.context.client.delete(self.kind, name, namespace, uid=uid)

    async def _is_done(self, namespace: str, reference: Object) -> bool:
        """Whether the pod will never run again. A pod missing from the cache may be new, so it is
        read live.
        """
        pod = self._pods.get(meta.join_key(namespace, reference["name"]))
        if pod is None or meta.uid(pod) != reference["uid"]:
            try:
                pod = await self.context.client.get(kinds.POD, reference["name"], namespace)
            except NotFound:
                return True
        never_bound = meta.is_deleting(pod) and not pod_state.node_name(pod)
        return meta.uid(pod) != reference["uid"] or pod_state.is_finished(pod) or never_bound
