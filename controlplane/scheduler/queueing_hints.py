"""Queueing hints, which wake only the unschedulable pods that a cluster change may help. Pure."""

from typing import NamedTuple

from podling.controlplane.scheduler.plugins.plugin import Change, PodChange, TopologyChange
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import Profile


class _Rejected(NamedTuple):
    pod: PodInfo
    profile: Profile
    rejected_by: frozenset[str]


class QueueingHints:
    """Remembers which plugins rejected each pod, and asks them whether a change may help it."""

    def __init__(self) -> None:
        self._pods: dict[str, _Rejected] = {}
        self._by_other_pods: dict[str, _Rejected] = {}
        """The pods rejected because of pods on other nodes; kept apart since pod changes are
        frequent.
        """

    def record(self, pod: PodInfo, profile: Profile, rejected_by: frozenset[str]) -> None:
        """Record the plugins that rejected nodes for the pod, or the pod as a whole."""
        self.forget(pod.key)
        rejected = self._pods[pod.key] = _Rejected(pod, profile, rejected_by)
        if any(
            each.plugin.across_nodes and each.plugin.name in rejected_by for each in profile.plugins
        ):
            self._by_other_pods[pod.key] = rejected

    def forget(self, key: str) -> None:
        """Forget a pod that is no longer waiting."""
        self._pods.pop(key, None)
        self._by_other_pods.pop(key, None)

    def woken_by(self, change: Change) -> list[str]:
        """Return the keys of the pods that may find a node after this change."""
        pods = self._by_other_pods if isinstance(change, PodChange | TopologyChange) else self._pods
        return [
            key
            for key, (pod, profile, rejected_by) in pods.items()
            if profile.may_help(pod, rejected_by, change)
        ]
