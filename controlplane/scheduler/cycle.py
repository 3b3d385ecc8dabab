"""One pod before all nodes: what its profile's plug-ins say of each. Pure."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import Plugin, PodRejected
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import Profile
from podling.controlplane.scheduler.snapshot import Snapshot


class Rejection(NamedTuple):
    """A node, or all of them, may not have the pod."""

    plugin: Plugin[Any]
    reasons: Sequence[str]


class Cycle:
    """Holds what the plug-ins have prepared; those that the pod does not concern cost nothing."""

    def __init__(self, pod: PodInfo, snapshot: Snapshot, profile: Profile) -> None:
        self.pod = pod
        self.snapshot = snapshot
        self.profile = profile
        self.rejection: Rejection | None = None
        """Why the pod has to wait, whatever the node."""
        self.spans_nodes = False
        """Whether what is said of one node depends on the pods of others."""
        self._filters: list[tuple[Plugin[Any], Any]] = []
        self._scores: list[tuple[int, Plugin[Any], Any]] = []
        for enabled in profile.plugins:
            plugin = enabled.plugin
            try:
                state = plugin.prepare(pod, snapshot)
            except PodRejected as error:
                if not enabled.filters:
                    continue
                self.rejection = Rejection(plugin, (str(error),))
                return
            if state is None:
                continue
            self.spans_nodes |= plugin.spans_nodes(state)
            if enabled.filters and plugin.can_filter:
                self._filters.append((plugin, state))
            if enabled.weight:
                self._scores.append((enabled.weight, plugin, state))

    def filter(self, node: NodeInfo) -> Rejection | None:
        """Of the first plug-in that rejects the node."""
        for plugin, state in self._filters:
            if reasons := plugin.filter(state, node):
                return Rejection(plugin, reasons)
        return None

    def filter_promised(self, node: NodeInfo) -> Rejection | None:
        """The same, heeding the pods that wait for their victims there.

        The node has to do with and without them: they may never come.
        """
        promised = self.snapshot.promised(node, self.pod)
        if promised is node:
            return self.filter(node)
        return self.replacing(promised).filter(promised) or self.filter(node)

    def replacing(self, node: NodeInfo) -> "Cycle":
        """As it would be if the node of that name were so."""
        if self.spans_nodes or any(pod.affinity.apart for pod in node.pods.values()):
            return Cycle(self.pod, self.snapshot.replacing(node), self.profile)
        return self

    def score(self, nodes: Sequence[NodeInfo]) -> list[float]:
        """The weighted sum for each node."""
        totals = [0.0] * len(nodes)
        for weight, plugin, state in self._scores:
            points = plugin.score(state, nodes)
            if points is not None:
                totals = [total + weight * each for total, each in zip(totals, points, strict=True)]
        return totals
