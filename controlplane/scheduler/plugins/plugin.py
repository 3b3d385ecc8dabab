"""What a plug-in is, and which changes of the cluster may help a pod that fits nowhere."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import ClassVar, Final, Generic, TypeVar

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

GetObject = Callable[[Kind, str], Object | None]
"""Reads an object by its key, from a cache."""
State = TypeVar("State")

MAX_SCORE: Final = 100.0
ACCEPTED: Final[Sequence[str]] = ()


class PodRejected(Exception):
    """The pod has to wait, whatever the node; the text says why."""


@dataclass(frozen=True, slots=True)
class NodeChange:
    """A node came, has changed, or has fewer pods."""

    node: NodeInfo


@dataclass(frozen=True, slots=True)
class TopologyChange:
    """A node came, or has other labels or taints, which matters to pods that go elsewhere."""


@dataclass(frozen=True, slots=True)
class PodChange:
    """A pod came to a node or left it, which matters to pods elsewhere."""

    pod: PodInfo


@dataclass(frozen=True, slots=True)
class ClaimChange:
    """A PersistentVolumeClaim has changed or, if `key` is empty, what any may wait for."""

    key: str


@dataclass(frozen=True, slots=True)
class DeviceChange:
    """A ResourceClaim has changed or, if `key` is empty, more devices may be available."""

    key: str


Change = NodeChange | TopologyChange | PodChange | ClaimChange | DeviceChange


class Plugin(Generic[State]):
    """One point of view on where a pod may and should go.

    A plug-in overrides `pre_enqueue`, `filter` or `score`; the last two read what `prepare` has
    worked out.
    """

    name: ClassVar[str]
    """As a KubeSchedulerConfiguration has it."""
    across_nodes: ClassVar[bool] = False
    """Whether `prepare` depends on the pods that nodes have."""
    helped_by_preemption: ClassVar[bool] = True
    """Whether a node that `filter` rejects may be accepted once it has fewer pods."""
    unresolvable: ClassVar[frozenset[str]] = frozenset()
    """The reasons that fewer pods do not remove, even so."""

    @property
    def can_filter(self) -> bool:
        return type(self).filter is not Plugin.filter

    def pre_enqueue(self, pod: PodInfo) -> bool:
        """Whether the pod may be scheduled at all; asked again when it changes."""
        return True

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> State | None:
        """What is worked out once for all nodes; None: the plug-in does not concern this pod.

        Raises PodRejected.
        """
        raise NotImplementedError

    def spans_nodes(self, state: State) -> bool:
        """Whether what it says of one node depends, for this pod, on the pods of others."""
        return self.across_nodes

    def filter(self, state: State, node: NodeInfo) -> Sequence[str]:
        """The reasons against the node, in upstream's words; none: the pod may run there."""
        return ACCEPTED

    def is_too_large(self, pod: PodInfo, node: NodeInfo) -> bool:
        """Whether the pod would not fit even if the node were empty, so preemption is useless."""
        return False

    def score(self, state: State, nodes: Sequence[NodeInfo]) -> list[float] | None:
        """Points for each node, 0 to 100, the more the better; None: all are alike."""
        return None

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        """Whether `pod`, which the plug-in has rejected, may be accepted after this change."""
        if not isinstance(change, NodeChange):
            return False
        try:
            state = self.prepare(pod, Snapshot.of((change.node,)))
        except PodRejected:
            return False
        return state is None or not self.filter(state, change.node)


def fewest_is_best(counts: Sequence[float]) -> list[float] | None:
    """Points for counts of what is unwanted, in proportion to the highest."""
    most = max(counts)
    if min(counts) == most:
        return None
    return [MAX_SCORE * (most - count) / most for count in counts]


def score_by_usage(nodes: Sequence[NodeInfo], score: Callable[[NodeInfo], float]) -> list[float]:
    """For a score that depends on `NodeInfo.usage` alone: once for all nodes that are alike."""
    usages = [node.usage for node in nodes]
    points = {usage: score(node) for usage, node in dict(zip(usages, nodes, strict=True)).items()}
    return [points[usage] for usage in usages]
