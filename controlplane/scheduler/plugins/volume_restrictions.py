"""The VolumeRestrictions plugin, which allows only one pod at a time per ReadWriteOncePod claim."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.domain_counts import PodQuery
from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    GetObject,
    Plugin,
    PodChange,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds

IN_USE: Final = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already "
    "in-use by another pod"
)


@dataclass(frozen=True, slots=True)
class _Users(PodQuery):
    claims: frozenset[str]

    def matches(self, pod: PodInfo) -> bool:
        return not self.claims.isdisjoint(pod.claim_keys)

    def domain(self, node: NodeFacts) -> str:
        return "cluster"


class VolumeRestrictions(Plugin[bool]):
    name = "VolumeRestrictions"
    across_nodes = True

    def __init__(self, get: GetObject) -> None:
        self._get = get

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> bool | None:
        """Return whether another pod uses one of this pod's ReadWriteOncePod claims; None if it has
        none.
        """
        exclusive = pod.claims and frozenset(filter(self._is_exclusive, pod.claim_keys))
        return any(snapshot.count(_Users("", exclusive)).values()) if exclusive else None

    def filter(self, state: bool, node: NodeInfo) -> Sequence[str]:
        return (IN_USE,) if state else ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        users = _Users("", frozenset(pod.claim_keys))
        return isinstance(change, PodChange) and users.matches(change.pod)

    def _is_exclusive(self, key: str) -> bool:
        claim = self._get(kinds.PERSISTENT_VOLUME_CLAIM, key)
        return claim is not None and "ReadWriteOncePod" in claim["spec"]["accessModes"]
