"""Podling's built-in volume drivers, whose volumes are directories in the cluster's own. Pure.

    local.podling.io    node-1/pvc-3f2a…    on the disk of one node
    shared.podling.io   pvc-9c01…           in a directory that all nodes see, as with NFS

A PersistentVolume names a driver and a handle, never a path, because the cluster's directory may be
moved.
"""

from collections.abc import Sequence
from typing import Final

from podling.aiokit.timing import durations
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

LOCAL: Final = "local.podling.io"
SHARED: Final = "shared.podling.io"
DRIVERS: Final = (LOCAL, SHARED)
LOCAL_PATH: Final = "rancher.io/local-path"
"""The provisioner that kind installs, for which LOCAL can stand in."""
MAX_PAUSE: Final = "podling.io/max-pause"
"""The annotation of a claim that says for how long a backup or copy may pause its pods."""
PAUSE: Final = 1.0
PAUSE_MAX: Final = 3600.0
HOSTNAME: Final = "kubernetes.io/hostname"


def source(driver: str, name: str, node_name: str) -> Object:
    """Return the `csi` field of a new volume's spec. `node_name` is the node of a LOCAL volume."""
    handle = f"{node_name}/{name}" if driver == LOCAL else name
    return {"driver": driver, "volumeHandle": handle}


def source_of(path: str) -> Object:
    """Return the `csi` field of the volume in a directory. Raises ValueError like `folder`."""
    driver, _, handle = path.partition("/")
    folder(csi := {"driver": driver, "volumeHandle": handle})
    return csi


def folder(csi: Object) -> str:
    """Return the volume's directory, relative to the volumes directory.

    Raises ValueError for an unknown driver or an invalid handle.
    """
    driver, parts = csi["driver"], csi["volumeHandle"].split("/")
    if driver not in DRIVERS:
        raise ValueError(f"driver name {driver} not found in the list of registered CSI drivers")
    if len(parts) != (2 if driver == LOCAL else 1) or {"", ".", ".."} & set(parts):
        raise ValueError(f'"{csi["volumeHandle"]}" is not a volume handle of driver {driver}')
    return "/".join((driver, *parts))


def node_of(path: str) -> str:
    """Return the node of the local volume in the directory `path`, or "" for a shared volume."""
    driver, _, rest = path.partition("/")
    return rest.partition("/")[0] if driver == LOCAL else ""


def node_affinity(hostname: str) -> Object:
    """Return the `nodeAffinity` of a local volume on the node with this hostname label."""
    expression = {"key": HOSTNAME, "operator": "In", "values": [hostname]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}


def folder_on(node_name: str, path: str) -> str:
    """Return the directory that the local volume in `path` has on another node."""
    return f"{LOCAL}/{node_name}/{path.rpartition('/')[2]}"


def relocated(volume: Object, node_name: str, hostname: str) -> Object:
    """Return a local PersistentVolume as one of another node."""
    csi = volume["spec"]["csi"]
    csi = csi | source_of(folder_on(node_name, folder(csi)))
    return volume | {"spec": volume["spec"] | {"csi": csi, "nodeAffinity": node_affinity(hostname)}}


def common_pause(limits: Sequence[float]) -> float:
    """Return the longest pause for volumes that are used together. Any of them can forbid it."""
    return max(limits) if all(limits) else 0.0


def longest_pause(claim: Object) -> float:
    """Return the seconds for which a capture may pause a claim's pods."""
    try:
        return min(max(durations.parse(meta.annotations(claim)[MAX_PAUSE]), 0), PAUSE_MAX)
    except KeyError, ValueError:
        return PAUSE
