"""Binds PersistentVolumeClaims to PersistentVolumes.

The volume is written first. A crash in between leaves a volume that names its claim, and the
claim's next sync finishes the binding. `volume_claims` makes the decisions, `volume_reclaim`
handles volumes, and an annotation tells a provisioner that it has to create one.
"""

import contextlib
from typing import Any

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.storage import volume_claims
from podling.controlplane.controllers.storage.volume_claims import (
    Bind,
    Provision,
    Stay,
    TakeDefaultClass,
)
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta, pod_state, quantity, volumes
from podling.kube.objects.meta import Object

UNBOUND_INDEX = "controllers/unbound-claims"
VOLUME_INDEX = "controllers/claimed-volume"
CONSUMER_INDEX = "controllers/unscheduled-consumers"
PRE_RESIZE_CAPACITY = "volume.alpha.kubernetes.io/pre-resize-capacity"
WAITING = (
    "Waiting for a volume to be created either by the external provisioner '{}' or manually by the "
    "system administrator. If volume creation is delayed, please verify that the provisioner is "
    "running and correctly registered."
)


def by_class(claim: Object) -> list[str]:
    """Index unbound claims by their StorageClass (UNBOUND_INDEX)."""
    return [] if volumes.is_bound(claim) else [volumes.class_of(claim)]


def by_volume(claim: Object) -> list[str]:
    """Index claims by the volume that they name (VOLUME_INDEX)."""
    return [claim["spec"].get("volumeName") or ""]


def awaited_claims(pod: Object) -> list[str]:
    """Index unscheduled pods by the keys of their claims (CONSUMER_INDEX)."""
    if pod_state.node_name(pod) or pod_state.is_finished(pod):
        return []
    return [meta.join_key(meta.namespace(pod), name) for _, name in volumes.claims_of(pod)]


class ClaimBindingController(Controller):
    """Binds each PersistentVolumeClaim to a volume, or asks a provisioner to create one."""

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.PERSISTENT_VOLUME_CLAIM, workers=workers)
        self.owners.add_index(UNBOUND_INDEX, by_class)
        self.owners.add_index(VOLUME_INDEX, by_volume)
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._volumes.add_index(volumes.INDEX, volumes.by_claim_or_class)
        self._classes = context.informers.informer(kinds.STORAGE_CLASS)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(CONSUMER_INDEX, awaited_claims)
        self.also(self._pods, awaited_claims)
        self.also(self._volumes, self._claimants)
        self.also(self._classes, self._members)

    def _claimants(self, volume: Object) -> list[str]:
        """Return the keys of the claims that name the volume, that it names, or that may get it."""
        naming = self.owners.keys_by_index(VOLUME_INDEX, meta.name(volume))
        if reference := volume["spec"].get("claimRef"):
            return [volumes.claim_key(reference), *naming]
        return [*naming, *self.owners.keys_by_index(UNBOUND_INDEX, volumes.class_of(volume))]

    def _members(self, storage_class: Object) -> list[str]:
        """Return the keys of the unbound claims of this class, and of those that have no class
        yet.
        """
        names = (meta.name(storage_class), "")
        return [key for name in names for key in self.owners.keys_by_index(UNBOUND_INDEX, name)]

    async def reconcile(self, key: str) -> Result:
        claim = self.owners.get(key)
        if claim is None:
            return DONE
        consumers = [
            meta.split_key(pod)[1] for pod in self._pods.keys_by_index(CONSUMER_INDEX, key)
        ]
        candidates, classes = self._candidates(claim), self._classes_by_name()
        match volume_claims.plan(claim, candidates, classes, consumers):
            case Bind(volume):
                await self._bind(volume, claim)
            case TakeDefaultClass(name):
                spec = {**claim["spec"], "storageClassName": name}
                await self.context.client.update(self.kind, {**claim, "spec": spec})
            case Provision(provisioner):
                await self._request_volume(claim, provisioner)
            case Stay() as stay:
                await self._stay(claim, stay)
        return DONE

    def _candidates(self, claim: Object) -> list[Object]:
        """Return the volume that the claim names, those that name the claim, and free ones of its
        class.
        """
        named = self._volumes.get(claim["spec"].get("volumeName") or "")
        found = [named] if named is not None else []
        found += self._volumes.by_index(volumes.INDEX, meta.key(claim))
        if not claim["spec"].get("volumeName"):
            found += self._volumes.by_index(volumes.INDEX, volumes.class_of(claim))
        return found

    def _classes_by_name(self) -> dict[str, Object]:
        return {meta.name(each): each for each in self._classes.objects()}

    async def _bind(self, volume: Object, claim: Object) -> None:
        """Bind the volume and the claim to each other and set both phases, skipping needless
        writes.
        """
        client = self.context.client
        bound = volumes.bound_to(volume, claim)
        if bound is not volume:
            bound = await client.update(kinds.PERSISTENT_VOLUME, bound)
        if (bound.get("status") or {}).get("phase") != "Bound":
            status = {"phase": "Bound"}
            await client.update(kinds.PERSISTENT_VOLUME, {**bound, "status": status}, "status")
        annotations = dict(meta.annotations(claim))
        spec = claim["spec"]
        if spec.get("volumeName") != meta.name(volume):
            spec = {**spec, "volumeName": meta.name(volume)}
            annotations[volumes.BOUND_BY_CONTROLLER] = "yes"
        annotations[volumes.BIND_COMPLETED] = "yes"
        if spec is not claim["spec"] or annotations != meta.annotations(claim):
            metadata = {**meta.metadata(claim), "annotations": annotations}
            claim = await client.update(self.kind, {**claim, "metadata": metadata, "spec": spec})
        await self._write_status(claim, _bound_status(claim, volume))

    async def _request_volume(self, claim: Object, provisioner: str) -> None:
        annotations = meta.annotations(claim)
        if annotations.get(volumes.STORAGE_PROVISIONER) != provisioner:
            annotations = {
                **annotations,
                volumes.STORAGE_PROVISIONER: provisioner,
                "volume.beta.kubernetes.io/storage-provisioner": provisioner,
            }
            metadata = {**meta.metadata(claim), "annotations": annotations}
            await self.context.client.update(self.kind, {**claim, "metadata": metadata})
        text = WAITING.format(provisioner)
        self.context.recorder.event(claim, NORMAL, "ExternalProvisioning", text)

    async def _stay(self, claim: Object, stay: Stay) -> None:
        is_news = (claim.get("status") or {}).get("phase") != stay.phase
        gone = ("accessModes", "capacity", "currentVolumeAttributesClassName")
        kept = {k: v for k, v in (claim.get("status") or {}).items() if k not in gone}
        await self._write_status(claim, {**kept, "phase": stay.phase})
        if stay.reason and (is_news or stay.phase == volume_claims.PENDING):
            kind = WARNING if stay.warning else NORMAL
            self.context.recorder.event(claim, kind, stay.reason, stay.message)

    async def _write_status(self, claim: Object, status: Object) -> None:
        if status != claim.get("status"):
            await self.context.client.update(self.kind, {**claim, "status": status}, "status")


def _bound_status(claim: Object, volume: Object) -> Object:
    """Return a bound claim's status. The capacity is copied only once; then the resizer owns it."""
    status = claim.get("status") or {}
    taken: dict[str, Any] = {"accessModes": volume["spec"]["accessModes"], "phase": "Bound"}
    if status.get("phase") != "Bound":
        # The file system of a volume that a resizer has grown may still have its former size.
        taken["capacity"] = volume["spec"]["capacity"]
        with contextlib.suppress(KeyError, quantity.QuantityError):
            former = quantity.parse(meta.annotations(volume)[PRE_RESIZE_CAPACITY])
            if former.value() > 0:
                taken["capacity"] = {"storage": str(former)}
        if name := volume["spec"].get("volumeAttributesClassName"):
            taken["currentVolumeAttributesClassName"] = name
    return {**status, **taken}
