"""Table columns for volumes, claims, their classes, and the CSI kinds."""

from typing import Any

from podling.controlplane.apiserver.tables.columns import AGE, NAME, Column, number, text, wide
from podling.controlplane.apiserver.tables.field_cells import (
    NONE,
    UNSET,
    Cell,
    count,
    field,
    fields,
    joined,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

MODES = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}
CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"


def boolean(name: str, description: str) -> Column:
    return Column(name, "boolean", description)


def _modes(path: str) -> Cell:
    return lambda obj: ",".join(
        short for mode, short in MODES.items() if mode in field(path, ())(obj)
    )


def _phase(obj: Object) -> Any:
    return "Terminating" if meta.is_deleting(obj) else field("status.phase")(obj)


def _class(obj: Object) -> Any:
    annotated = meta.annotations(obj).get(CLASS_ANNOTATION)
    return field("spec.storageClassName")(obj) if annotated is None else annotated


def _claim(obj: Object) -> str:
    claim = field("spec.claimRef", None)(obj)
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def _when_bound(cell: Cell) -> Cell:
    return lambda obj: cell(obj) if field("spec.volumeName")(obj) else ""


def _class_name(obj: Object) -> str:
    is_default = meta.annotations(obj).get(DEFAULT_CLASS) == "true"
    return f"{meta.name(obj)} (default)" if is_default else meta.name(obj)


def _audiences(obj: Object) -> str:
    requests = field("spec.tokenRequests", None)(obj)
    if requests is None:
        return UNSET
    return ",".join(request.get("audience", "") for request in requests)


PERSISTENT_VOLUMES = fields(
    NAME,
    (text("Capacity", "Size of the volume."), field("spec.capacity.storage", "0")),
    (text("Access Modes", "Who may mount the volume at a time."), _modes("spec.accessModes")),
    (text("Reclaim Policy", "What becomes of it after its claim."),
     "spec.persistentVolumeReclaimPolicy"),
    (text("Status", "Whether a claim has it."), _phase),
    (text("Claim", "The claim that it belongs to."), _claim),
    (text("StorageClass", "StorageClass of the volume."), _class),
    (text("VolumeAttributesClass", "VolumeAttributesClass of the volume."),
     field("spec.volumeAttributesClassName", UNSET)),
    (text("Reason", "Why it is in that state."), "status.reason"),
    AGE,
    (wide("VolumeMode", "File system or block device."), field("spec.volumeMode", UNSET)),
)  # fmt: skip

PERSISTENT_VOLUME_CLAIMS = fields(
    NAME,
    (text("Status", "Whether there is a volume for it."), _phase),
    (text("Volume", "The volume that it has."), "spec.volumeName"),
    (text("Capacity", "Size of the volume."),
     _when_bound(field("status.capacity.storage", "0"))),
    (text("Access Modes", "Who may mount the volume at a time."),
     _when_bound(_modes("status.accessModes"))),
    (text("StorageClass", "StorageClass of the claim."), _class),
    (text("VolumeAttributesClass", "VolumeAttributesClass of the claim."),
     field("spec.volumeAttributesClassName", UNSET)),
    AGE,
    (wide("VolumeMode", "File system or block device."), field("spec.volumeMode", UNSET)),
)  # fmt: skip

STORAGE_CLASSES = fields(
    (NAME, _class_name),
    (text("Provisioner", "Who makes the volumes."), "provisioner"),
    (text("ReclaimPolicy", "What becomes of volumes after their claims."),
     field("reclaimPolicy", "Delete")),
    (text("VolumeBindingMode", "When a volume is made for a claim."),
     field("volumeBindingMode", "Immediate")),
    (text("AllowVolumeExpansion", "Whether claims may grow."),
     field("allowVolumeExpansion", False)),
    AGE,
)  # fmt: skip

VOLUME_ATTRIBUTES_CLASSES = fields(
    NAME, (text("DriverName", "The CSI driver that knows the parameters."), "driverName"), AGE
)

VOLUME_ATTACHMENTS = fields(
    NAME,
    (Column("Attacher", "string", "The CSI driver that attaches.", format="name"), "spec.attacher"),
    (text("PV", "The volume."), "spec.source.persistentVolumeName"),
    (text("Node", "Where to."), "spec.nodeName"),
    (boolean("Attached", "Whether it is."), field("status.attached", False)),
    AGE,
)

CSI_NODES = fields(
    NAME, (number("Drivers", "How many CSI drivers the node has."), count("spec.drivers")), AGE
)

CSI_DRIVERS = fields(
    NAME,
    (boolean("AttachRequired", "Volumes are attached to nodes."),
     field("spec.attachRequired", True)),
    (boolean("PodInfoOnMount", "Whether the driver gets information about the pod."),
     field("spec.podInfoOnMount", False)),
    (boolean("StorageCapacity", "Pods go where there is room for their volumes."),
     field("spec.storageCapacity", False)),
    (text("TokenRequests", "Audiences of the tokens that the driver gets."), _audiences),
    (boolean("RequiresRepublish", "The driver renews what it mounted."),
     field("spec.requiresRepublish", False)),
    (text("Modes", "Lifetimes of volumes."), joined("spec.volumeLifecycleModes", NONE)),
    AGE,
)  # fmt: skip

CSI_STORAGE_CAPACITIES = fields(
    NAME,
    (text("StorageClassName", "Volumes of which class there is room for."), "storageClassName"),
    (text("Capacity", "How much there is."), field("capacity", UNSET)),
)
