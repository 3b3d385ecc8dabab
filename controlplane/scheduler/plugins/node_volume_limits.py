"""The NodeVolumeLimits plugin, which enforces each CSI driver's volume limit from the CSINode."""

from collections.abc import Mapping, Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    ClaimChange,
    GetObject,
    Plugin,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds
from podling.kube.objects import volumes

TOO_MANY: Final = "node(s) exceed max volume count"


class NodeVolumeLimits(Plugin[Mapping[str, str]]):
    name = "NodeVolumeLimits"

    def __init__(self, get: GetObject) -> None:
        self._get = get

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Mapping[str, str] | None:
        """Return the CSI driver of each of the pod's claims."""
        return {key: self._driver(key) for key in pod.claim_keys} if pod.claims else None

    def filter(self, state: Mapping[str, str], node: NodeInfo) -> Sequence[str]:
        csi_node = self._get(kinds.CSI_NODE, node.facts.name)
        if csi_node is None:
            return ACCEPTED
        attached = {key for pod in node.pods.values() for key in pod.claim_keys}
        new = [driver for key, driver in state.items() if key not in attached]
        drivers = [*new, *map(self._driver, attached)]
        for driver in csi_node["spec"].get("drivers") or ():
            name, limit = driver["name"], (driver.get("allocatable") or {}).get("count")
            if limit is not None and name in new and drivers.count(name) > limit:
                return (TOO_MANY,)
        return ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        return isinstance(change, ClaimChange) or super().woken_by(pod, change)

    def _driver(self, key: str) -> str:
        """Return the CSI driver of a claim's volume, or its class's provisioner; empty if there is
        none.
        """
        claim = self._get(kinds.PERSISTENT_VOLUME_CLAIM, key) or {"spec": {}}
        volume = self._get(kinds.PERSISTENT_VOLUME, claim["spec"].get("volumeName", ""))
        if volume is not None:
            return str((volume["spec"].get("csi") or {}).get("driver", ""))
        storage_class = self._get(kinds.STORAGE_CLASS, volumes.class_of(claim)) or {}
        return str(storage_class.get("provisioner", ""))
