"""Creates pods' ResourceClaims from templates, and reserves claims for pods that are already bound.

The scheduler reserves claims for the pods that it binds, but a pod that names its node bypasses it.
"""

import contextlib
from random import Random
from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import generated_names, meta, pod_state, resource_claims, timestamps
from podling.kube.objects.errors import AlreadyExists, ApiError, NotFound
from podling.kube.objects.meta import Object

POD_CLAIM_NAME: Final = "resource.kubernetes.io/pod-claim-name"
"""Annotation of a generated claim: the entry of `spec.resourceClaims` that it is for."""
USES_INDEX: Final = "controllers/resource-claims"
REMEMBERED_SECONDS: Final = 3600
"""Upstream caches a claim that it has created for this long, and so overlooks its deletion."""


def claims_and_templates(pod: Object) -> list[str]:
    """Index a pod by the keys of its claims or, until they exist, of their templates
    (USES_INDEX).
    """
    return [
        meta.join_key(meta.namespace(pod), name or entry["resourceClaimTemplateName"])
        for entry, name in resource_claims.claims_of(pod)
    ]


def new_claim(pod: Object, entry_name: str, template: Object) -> Object:
    """Return the claim to create from a template. Its name derives from the pod's UID, so a retry
    cannot create a second one.
    """
    base = f"{meta.name(pod)}-{entry_name}-"[: generated_names.MAX_BASE]
    metadata = {
        "name": generated_names.generate(base, Random(f"{meta.uid(pod)}/{entry_name}")),
        "generateName": base,
        "namespace": meta.namespace(pod),
        "labels": meta.labels(template["spec"]),
        "annotations": {**meta.annotations(template["spec"]), POD_CLAIM_NAME: entry_name},
        "ownerReferences": [meta.controller_reference(pod)],
    }
    return {"metadata": metadata, "spec": template["spec"].get("spec") or {}}


class PodClaimsController(Controller):
    """Creates each pod's ResourceClaims from their templates, and reserves them once the pod is
    bound.
    """

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.POD, workers=workers, name="pod-resource-claims")
        self.owners.add_index(USES_INDEX, claims_and_templates)
        self._claims = context.informers.informer(kinds.RESOURCE_CLAIM)
        self._templates = context.informers.informer(kinds.RESOURCE_CLAIM_TEMPLATE)
        for informer in (self._claims, self._templates):
            self.also(informer, lambda obj: self.owners.keys_by_index(USES_INDEX, meta.key(obj)))

    def concerns(self, owner: Object) -> bool:
        return "resourceClaims" in owner["spec"]

    async def reconcile(self, key: str) -> Result:
        pod = self.owners.get(key)
        if pod is None or not pod_state.is_active(pod):
            return DONE
        for entry, name in resource_claims.claims_of(pod):
            is_missing = not self._claims.resource_version(meta.join_key(meta.namespace(pod), name))
            if is_missing and entry.get("resourceClaimTemplateName"):
                if not name or await self._needs_replacement(pod):
                    await self._create(pod, entry)
            elif pod_state.node_name(pod):
                await self._reserve(pod, name)
        return DONE

    async def _needs_replacement(self, pod: Object) -> bool:
        """Whether a pod whose generated claim is gone gets another."""
        created = timestamps.parse_time(pod["metadata"]["creationTimestamp"])
        if self.context.clock() < created + REMEMBERED_SECONDS:
            return False
        # The cache may show the end of the claim before that of its pod.
        try:
            found = await self.context.client.get(kinds.POD, meta.name(pod), meta.namespace(pod))
        except NotFound:
            return False
        return meta.uid(found) == meta.uid(pod) and pod_state.is_active(found)

    async def _create(self, pod: Object, entry: Object) -> None:
        template_name, client = entry["resourceClaimTemplateName"], self.context.client
        template = self._templates.get(meta.join_key(meta.namespace(pod), template_name))
        if template is None:
            self._failed(pod, entry, f'resource claim template "{template_name}" not found')
            return
        claim = new_claim(pod, entry["name"], template)
        try:
            with contextlib.suppress(AlreadyExists):
                if self._claims.get(meta.key(claim)) is None:
                    await client.create(kinds.RESOURCE_CLAIM, claim)
        except ApiError as error:
            self._failed(pod, entry, f"create ResourceClaim {meta.name(claim)}: {error}")
            raise
        status = {"name": entry["name"], "resourceClaimName": meta.name(claim)}
        await client.patch(
            kinds.POD,
            meta.name(pod),
            {"metadata": {"uid": meta.uid(pod)}, "status": {"resourceClaimStatuses": [status]}},
            meta.namespace(pod),
            content_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )

    async def _reserve(self, pod: Object, name: str) -> None:
        claim = self._claims.get(meta.join_key(meta.namespace(pod), name))
        if claim is None or resource_claims.allocation(claim) is None or meta.is_deleting(claim):
            return
        reserved = resource_claims.reserved(claim, meta.name(pod), meta.uid(pod))
        if reserved is not claim:
            await self.context.client.update(kinds.RESOURCE_CLAIM, reserved, "status")

    def _failed(self, pod: Object, entry: Object, why: str) -> None:
        text = f"PodResourceClaim {entry['name']}: {why}"
        self.context.recorder.event(pod, WARNING, "FailedResourceClaimCreation", text)
