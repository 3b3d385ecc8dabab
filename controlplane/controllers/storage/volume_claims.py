"""Decides whether a PersistentVolumeClaim is bound, gets a volume provisioned, or waits. Pure.

Source: kube-controller-manager's `syncClaim`; reasons and texts are upstream's.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object

LOST = "Lost"
PENDING = "Pending"
_CSI_SUCCESSORS = {
    "kubernetes.io/aws-ebs": "ebs.csi.aws.com",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/azure-file": "file.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/portworx-volume": "pxd.portworx.com",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
}
"""The CSI drivers that are asked in place of former in-tree provisioners."""


@dataclass(frozen=True, slots=True)
class Bind:
    """The decision to bind the claim to this volume."""

    volume: Object


@dataclass(frozen=True, slots=True)
class TakeDefaultClass:
    """The decision to give a claim without a StorageClass the default one, which now exists."""

    name: str


@dataclass(frozen=True, slots=True)
class Provision:
    """The decision to have the class's provisioner create a volume for the claim."""

    provisioner: str


@dataclass(frozen=True, slots=True)
class Stay:
    """The decision to leave the claim without a volume, as Pending or Lost, and the Event saying
    why.
    """

    phase: str
    reason: str = ""
    """The Event's reason; empty if no Event is recorded."""
    message: str = ""
    warning: bool = False


Plan = Bind | TakeDefaultClass | Provision | Stay


def plan(
    claim: Object,
    candidates: Iterable[Object],
    classes: Mapping[str, Object],
    consumers: Sequence[str] = (),
) -> Plan:
    """Decide what to do with a claim.

    `candidates` are the volume that the claim names, those that name the claim, and free ones.
    `consumers` are the names of the unscheduled pods that use the claim.
    """
    candidates = list(candidates)
    name = claim["spec"].get("volumeName")
    named = next((one for one in candidates if meta.name(one) == name), None)
    if volumes.BIND_COMPLETED in meta.annotations(claim):
        return _plan_bound(claim, named)
    if name:
        return _plan_named(claim, named)
    storage_class = classes.get(volumes.class_of(claim))
    delayed = volumes.waits_for_consumer(storage_class)
    if delayed:
        # The scheduler chooses among the free ones, with the pod's node in mind.
        candidates = [one for one in candidates if volumes.belongs_to(one, claim)]
    match = volumes.best_match(claim, candidates)
    if match is not None:
        return Bind(match)
    if not _has_class(claim) and (
        default := volumes.default_of(classes.values(), volumes.DEFAULT_MARKS)
    ):
        return TakeDefaultClass(default)
    return _plan_provisioning(claim, storage_class, consumers)


def _plan_bound(claim: Object, volume: Object | None) -> Plan:
    """Plan for a claim that has been bound before, which keeps its volume or is Lost."""
    if not claim["spec"].get("volumeName"):
        text = "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!"
        return Stay(LOST, "ClaimLost", text, warning=True)
    if volume is None:
        text = "Bound claim has lost its PersistentVolume. Data on the volume is lost!"
        return Stay(LOST, "ClaimLost", text, warning=True)
    reference = volume["spec"].get("claimRef")
    if reference is None or reference.get("uid") == meta.uid(claim):
        return Bind(volume)
    text = "Two claims are bound to the same volume, this one is bound incorrectly"
    return Stay(LOST, "ClaimMisbound", text, warning=True)


def _plan_named(claim: Object, volume: Object | None) -> Plan:
    """Plan for a claim whose user has named a specific volume."""
    if volume is None:
        return Stay(PENDING)
    name = meta.name(volume)
    if volumes.belongs_to(volume, claim):
        return Bind(volume)
    if volume["spec"].get("claimRef") is not None:
        text = f'volume "{name}" already bound to a different claim.'
        return Stay(PENDING, "FailedBinding", text, warning=True)
    if mismatch := volumes.mismatch(volume, claim):
        text = f'Cannot bind to requested volume "{name}": {mismatch}'
        return Stay(PENDING, "VolumeMismatch", text, warning=True)
    return Bind(volume)


def _plan_provisioning(
    claim: Object, storage_class: Object | None, consumers: Sequence[str]
) -> Plan:
    name = volumes.class_of(claim)
    if not name:
        text = "no persistent volumes available for this claim and no storage class is set"
        return Stay(PENDING, "FailedBinding", text)
    if storage_class is None:
        text = f'storageclass.storage.k8s.io "{name}" not found'
        return Stay(PENDING, "ProvisioningFailed", text, warning=True)
    waits = volumes.waits_for_consumer(storage_class)
    if waits and volumes.SELECTED_NODE not in meta.annotations(claim):
        if consumers:
            pods = f"pod{'s' if len(consumers) > 1 else ''} {','.join(consumers)}"
            return Stay(PENDING, "WaitForPodScheduled", f"waiting for {pods} to be scheduled")
        text = "waiting for first consumer to be created before binding"
        return Stay(PENDING, "WaitForFirstConsumer", text)
    provisioner: str = storage_class["provisioner"]
    provisioner = _CSI_SUCCESSORS.get(provisioner, provisioner)
    if provisioner.startswith("kubernetes.io/"):
        text = f"no volume plugin matched name: {provisioner}"
        return Stay(PENDING, "ProvisioningFailed", text, warning=True)
    return Provision(provisioner)


def _has_class(claim: Object) -> bool:
    named = claim["spec"].get("storageClassName") is not None
    return named or volumes.CLASS_ANNOTATION in meta.annotations(claim)
