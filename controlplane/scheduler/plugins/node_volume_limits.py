"""The NodeVolumeLimits plugin, which enforces each CSI driver's volume limit from the CSINode.

A volume counts on a node while a pod there uses it, or it is still attached. The plugin also keeps
a pod off the nodes that lack its driver, if the CSIDriver has `preventPodSchedulingIfMissing`.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    ClaimChange,
    GetObject,
    NodeChange,
    Plugin,
    PodChange,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds
from podling.kube.objects import volumes
from podling.kube.objects.meta import Object

TOO_MANY: Final = "node(s) exceed max volume count"
NO_DRIVER: Final = "{} CSI driver is not installed on the node"


class _Volume(NamedTuple):
    driver: str
    """Empty if it is not a CSI volume."""
    handle: str
    """For a volume that does not exist, something else that tells it from all others."""


class Needs(NamedTuple):
    """A pod's volumes, and those of their drivers that must be registered on its node."""

    volumes: frozenset[_Volume]
    required: Sequence[str]


class NodeVolumeLimits(Plugin[Needs]):
    name = "NodeVolumeLimits"
    woken_by_any_taint = False

    def __init__(
        self, get: GetObject, attachments: Callable[[str], Iterable[Object]] = lambda node: ()
    ) -> None:
        """`attachments` returns the VolumeAttachments of a node."""
        self._get = get
        self._attachments = attachments

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Needs | None:
        if not pod.claims:
            return None
        wanted = frozenset(map(self._of_claim, pod.claim_keys))
        drivers = sorted({volume.driver for volume in wanted})
        return Needs(wanted, [name for name in drivers if self._is_required(name)])

    def filter(self, state: Needs, node: NodeInfo) -> Sequence[str]:
        csi_node = self._get(kinds.CSI_NODE, node.facts.name) or {"spec": {}}
        limits = {
            driver["name"]: (driver.get("allocatable") or {}).get("count")
            for driver in csi_node["spec"].get("drivers") or ()
        }
        if missing := [name for name in state.required if name not in limits]:
            return (NO_DRIVER.format(missing[0]),)
        if all(limits.get(volume.driver) is None for volume in state.volumes):
            return ACCEPTED
        there = {self._of_claim(key) for pod in node.pods.values() for key in pod.claim_keys}
        there.update(map(self._of_attachment, self._attachments(node.facts.name)))
        drivers = [volume.driver for volume in there | state.volumes]
        for name in {volume.driver for volume in state.volumes - there}:
            if (limit := limits.get(name)) is not None and drivers.count(name) > limit:
                return (TOO_MANY,)
        return ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        match change:
            case PodChange(PodInfo() as gone, None):
                return bool(gone.claims)
            case ClaimChange() | NodeChange(None, _):
                return True
        return False

    def _is_required(self, name: str) -> bool:
        driver = self._get(kinds.CSI_DRIVER, name)
        return driver is not None and bool(driver["spec"].get("preventPodSchedulingIfMissing"))

    def _of_claim(self, key: str) -> _Volume:
        claim = self._get(kinds.PERSISTENT_VOLUME_CLAIM, key) or {"spec": {}}
        if found := self._named(claim["spec"].get("volumeName", "")):
            return found
        storage_class = self._get(kinds.STORAGE_CLASS, volumes.class_of(claim)) or {}
        return _Volume(storage_class.get("provisioner", ""), f"claim {key}")

    def _of_attachment(self, attachment: Object) -> _Volume:
        spec = attachment["spec"]
        found = self._named(spec["source"].get("persistentVolumeName") or "")
        return found or _Volume(spec["attacher"], attachment["metadata"]["name"])

    def _named(self, name: str) -> _Volume | None:
        volume = self._get(kinds.PERSISTENT_VOLUME, name)
        if volume is None:
            return None
        csi = volume["spec"].get("csi") or {}
        return _Volume(csi.get("driver", ""), csi.get("volumeHandle", ""))
