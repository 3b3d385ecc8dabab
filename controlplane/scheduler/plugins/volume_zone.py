"""The VolumeZone plugin, which keeps a pod in the zones and regions that label its volumes."""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    ClaimChange,
    GetObject,
    Plugin,
    has_new_labels,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.node_selection import TOPOLOGY_LABELS

NO_ZONE: Final = "node(s) had no available volume zone"
_SUCCESSORS: Final = {
    label.replace("topology", prefix): label
    for label in TOPOLOGY_LABELS
    for prefix in ("topology", "failure-domain.beta")
}
"""The present name of each topology label."""

Zones = list[tuple[str, list[str]]]
"""Topology labels, each with the values that one volume allows."""


class VolumeZone(Plugin[Zones]):
    name = "VolumeZone"
    helped_by_preemption = False

    def __init__(self, get: GetObject) -> None:
        self._get = get

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Zones | None:
        zones: Zones = []
        for key in pod.claim_keys:
            claim = self._get(kinds.PERSISTENT_VOLUME_CLAIM, key) or {"spec": {}}
            volume = self._get(kinds.PERSISTENT_VOLUME, claim["spec"].get("volumeName", ""))
            labels = meta.labels(volume or {})
            zones += [
                (label, labels[label].split("__")) for label in _SUCCESSORS if label in labels
            ]
        return zones or None

    def filter(self, state: Zones, node: NodeInfo) -> Sequence[str]:
        """Reject a node in another zone. One without topology labels counts as in a single-zone
        cluster.
        """
        labels = node.facts.labels
        elsewhere = any(
            labels.get(label, labels.get(_SUCCESSORS[label])) not in values
            for label, values in state
        )
        return (NO_ZONE,) if elsewhere and labels.keys() & _SUCCESSORS else ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        return isinstance(change, ClaimChange) or has_new_labels(change)
