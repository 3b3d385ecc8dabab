"""The names by which kubelets, controllers and CSI sidecars refer to a CSI volume. Pure.

The kubelet and the attach and detach controller coordinate through two lists in a Node's status.
The kubelet adds a volume to `volumesInUse` first, and mounts it only if that same Node also has it
in `volumesAttached`. The controller detaches a volume only after it has removed it from
`volumesAttached` of a Node that does not have it in use.
"""

import hashlib
from typing import Final

from podling.kube.objects import own_volumes
from podling.kube.objects.meta import Object

MANAGED: Final = "volumes.kubernetes.io/controller-managed-attach-detach"
"""Annotation of a Node whose volumes the attach and detach controller attaches."""
NODE_IDS: Final = "csi.volume.kubernetes.io/nodeid"
"""Annotation of a Node: a JSON object with each registered driver's name for the node."""
VOLUME: Final = "podling.io/volume"
"""On a VolumeAttachment, the annotation with the volume's unique name, and the label with its
digest. They identify the volume even after its PersistentVolume is gone.
"""
EXCLUSIVE: Final = "podling.io/exclusive"
"""Annotation of a VolumeAttachment that is refused while another has the same label VOLUME."""


def source_of(volume: Object) -> Object | None:
    """Return a PersistentVolume's `spec.csi`, or None unless an installed driver serves it."""
    source: Object | None = volume["spec"].get("csi")
    return None if source is None or source["driver"] in own_volumes.DRIVERS else source


def unique_name(driver: str, handle: str) -> str:
    """Return the name of a volume in a Node's `volumesInUse` and `volumesAttached`.

    >>> unique_name("disk.example.com", "vol-1")
    'kubernetes.io/csi/disk.example.com^vol-1'
    """
    return f"kubernetes.io/csi/{driver}^{handle}"


def attachment_name(driver: str, handle: str, node_name: str) -> str:
    """Return the name of the VolumeAttachment of a volume to a node."""
    return f"csi-{hashlib.sha256(f'{handle}{driver}{node_name}'.encode()).hexdigest()}"


def needs_attachment(csi_driver: Object | None) -> bool:
    """Whether a driver's volumes are attached, given its CSIDriver object, which is optional."""
    return csi_driver is None or bool(csi_driver["spec"].get("attachRequired", True))
