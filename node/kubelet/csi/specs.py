"""Finds a pod's CSI volumes, and names the paths at which they are staged and published. Pure.

The paths are relative to the kubelet's directory. They are upstream's, since drivers parse them.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from podling.kube.objects import csi_volumes, meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.volumes.kubelet_directory import CSI_VOLUMES, PLUGINS

STAGING: Final = f"{PLUGINS}/kubernetes.io/csi"
DEVICES: Final = f"{STAGING}/volumeDevices"


@dataclass(frozen=True, slots=True)
class VolumeSpec:
    """One CSI volume, as one pod uses it."""

    name: str
    """The name of the PersistentVolume, or of the pod's volume if it is inline."""
    pod_uid: str
    pod_volumes: tuple[str, ...]
    """The names that the pod has for it. A pod may list a claim more than once."""
    handle: str
    source: Object
    """The field `csi` of the PersistentVolume or of the pod's volume."""
    persistent: Object | None
    """The PersistentVolume, or None for an inline volume."""
    read_only: bool

    @property
    def driver(self) -> str:
        return str(self.source["driver"])

    @property
    def unique_name(self) -> str:
        return csi_volumes.unique_name(self.driver, self.handle)

    @property
    def is_block(self) -> bool:
        return self.persistent is not None and self.persistent["spec"].get("volumeMode") == "Block"

    @property
    def access_modes(self) -> list[str]:
        modes = None if self.persistent is None else self.persistent["spec"].get("accessModes")
        return modes or ["ReadWriteOnce"]

    @property
    def staging_path(self) -> str:
        if self.is_block:
            return f"{DEVICES}/staging/{self.name}"
        return f"{STAGING}/{self.driver}/{_digest(self.handle)}/globalmount"

    @property
    def target_path(self) -> str:
        if self.is_block:
            return f"{DEVICES}/publish/{self.name}/{self.pod_uid}"
        return f"pods/{self.pod_uid}/volumes/{CSI_VOLUMES}/{self.name}/mount"


def of_pod(pod: Object, claimed: Mapping[str, Object]) -> list[VolumeSpec]:
    """Return a pod's CSI volumes, given the PersistentVolumes of its claims by volume name."""
    uid, found = meta.uid(pod), dict[str, VolumeSpec]()
    for volume in pod["spec"].get("volumes") or ():
        name, persistent = volume["name"], claimed.get(volume["name"])
        if (source := volume.get("csi")) is not None:
            handle, read_only = f"csi-{_digest(uid + name)}", bool(source.get("readOnly"))
            # The name is part of the path, which a PersistentVolume of this pod may have too.
            own = f"{name}~inline" if name in map(meta.name, claimed.values()) else name
            found[own] = VolumeSpec(own, uid, (name,), handle, source, None, read_only)
        elif persistent is not None and (source := csi_volumes.source_of(persistent)):
            claim = volume.get("persistentVolumeClaim") or {}
            read_only = bool(source.get("readOnly") or claim.get("readOnly"))
            spec = VolumeSpec(
                meta.name(persistent), uid, (name,), source["volumeHandle"], source, persistent,
                read_only,
            )  # fmt: skip
            if earlier := found.get(spec.name):
                names = (*earlier.pod_volumes, name)
                spec = replace(spec, pod_volumes=names, read_only=read_only and earlier.read_only)
            found[spec.name] = spec
    return list(found.values())


def refusal(spec: VolumeSpec, pod: Object, csi_driver: Object | None) -> str:
    """Return why the pod cannot use the volume in this way, or "" if it can."""
    mode = "Ephemeral" if spec.persistent is None else "Persistent"
    supported = (csi_driver or {}).get("spec", {}).get("volumeLifecycleModes") or ["Persistent"]
    if mode not in supported:
        why = "it has no CSIDriver object" if csi_driver is None else f"only {', '.join(supported)}"
        return f'volume mode "{mode}" not supported by driver {spec.driver} ({why})'
    actual, wrong = ("Block", "volumeMounts") if spec.is_block else ("Filesystem", "volumeDevices")
    for field in ("initContainers", "containers", "ephemeralContainers"):
        for container in pod["spec"].get(field) or ():
            if any(entry["name"] in spec.pod_volumes for entry in container.get(wrong) or ()):
                return f"the volume has volumeMode {actual}, but is specified in {wrong}"
    return ""


def takes_fs_group(spec: VolumeSpec, policy: str | None) -> bool:
    """Whether a driver's `fsGroupPolicy` lets the kubelet change the group of the files."""
    if spec.read_only or spec.is_block or policy == "None":
        return False
    on_one_node = not {"ReadWriteOnce", "ReadWriteOncePod"}.isdisjoint(spec.access_modes)
    return policy == "File" or (on_one_node and bool(spec.source.get("fsType")))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
