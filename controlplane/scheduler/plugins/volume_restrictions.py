"""The VolumeRestrictions plugin, which keeps apart the pods that cannot share a volume.

A ReadWriteOncePod claim has one pod in the cluster, and an inline disk has one writer on a node.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from podling.controlplane.scheduler.domain_counts import PodQuery
from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    GetObject,
    NodeChange,
    Plugin,
    PodChange,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds

NO_DISK: Final = "node(s) had no available disk"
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


class Restricted(NamedTuple):
    """A pod, and whether another uses one of its ReadWriteOncePod claims."""

    pod: PodInfo
    in_use: bool


class VolumeRestrictions(Plugin[Restricted]):
    name = "VolumeRestrictions"
    across_nodes = True

    def __init__(self, get: GetObject) -> None:
        self._get = get

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Restricted | None:
        if exclusive := pod.claims and frozenset(filter(self._is_exclusive, pod.claim_keys)):
            return Restricted(pod, any(snapshot.count(_Users("", exclusive)).values()))
        return Restricted(pod, in_use=False) if pod.disks else None

    def filter(self, state: Restricted, node: NodeInfo) -> Sequence[str]:
        if state.pod.disks and any(_disks_clash(state.pod, each) for each in node.pods.values()):
            return (NO_DISK,)
        return (IN_USE,) if state.in_use else ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        match change:
            case PodChange(PodInfo() as gone, None):
                return _Users("", frozenset(pod.claim_keys)).matches(gone) or _disks_clash(
                    pod, gone
                )
        return isinstance(change, NodeChange) and change.before is None

    def _is_exclusive(self, key: str) -> bool:
        claim = self._get(kinds.PERSISTENT_VOLUME_CLAIM, key)
        return claim is not None and "ReadWriteOncePod" in claim["spec"]["accessModes"]


def _disks_clash(pod: PodInfo, other: PodInfo) -> bool:
    return any(
        own.identity == used.identity and not (own.shared and used.shared)
        for own in pod.disks
        for used in other.disks
    )
