"""Queueing hints, which wake only the unschedulable pods that a cluster change may help. Pure."""

from typing import NamedTuple

from podling.controlplane.scheduler.plugins.plugin import Change, PodChange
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
        """The pods that another's arrival may help; kept apart because arrivals are frequent."""

    def record(self, pod: PodInfo, profile: Profile, rejected_by: frozenset[str]) -> None:
        """Record the plugins that rejected nodes for the pod, or the pod as a whole."""
        self.forget(pod.key)
        rejected = self._pods[pod.key] = _Rejected(pod, profile, rejected_by)
        if any(
            each.plugin.across_nodes and each.plugin.name in rejected_by for each in profile.plugins
        ):
            self._by_other_pods[pod.key] = rejected

    def forget(self, key: str) -> None:
        """Forget a pod that is woken or no longer waiting."""
        self._pods.pop(key, None)
        self._by_other_pods.pop(key, None)

    def update(self, pod: PodInfo) -> bool:
        """Note a waiting pod's new state, and return whether it should be tried."""
        if pod.key not in self._pods:
            return True
        before, profile, rejected_by = self._pods[pod.key]
        self.record(pod, profile, rejected_by)
        return profile.may_help(pod, rejected_by, PodChange(before, pod))

    def woken_by(self, change: Change) -> list[str]:
        """Return the keys of the pods that may find a node after this change."""
        is_arrival = isinstance(change, PodChange) and change.before is None
        pods = self._by_other_pods if is_arrival else self._pods
        return [
            key
            for key, (pod, profile, rejected_by) in pods.items()
            if profile.may_help(pod, rejected_by, change)
        ]
