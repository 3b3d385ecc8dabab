"""Finds the pods from which a workload's replica is spread by default.

Unlike upstream, the selectors of Services do not narrow them. Otherwise, replicas that each have
their own Service, as brokers often do, would not be spread at all.

Source: pkg/scheduler/framework/plugins/helper, `DefaultSelector`.
"""

from typing import Final

from podling.controlplane.scheduler.pod_info import Peers, PodInfo
from podling.controlplane.scheduler.snapshot import Cluster
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object

INDEX: Final = "scheduler/uid"
WORKLOADS: Final = kinds.REPLICA_SET, kinds.STATEFUL_SET, kinds.REPLICATION_CONTROLLER


def _by_uid(workload: Object) -> list[str]:
    return [meta.uid(workload)]


class WorkloadPeers:
    """Looks up the selectors of the owners of pods."""

    def __init__(self, informers: InformerFactory, cluster: Cluster) -> None:
        self._cluster = cluster
        self._workloads = [informers.informer(kind) for kind in WORKLOADS]
        for informer in self._workloads:
            informer.add_index(INDEX, _by_uid)

    def of(self, pod: PodInfo) -> Peers | None:
        """Return the pods that the owner selects; None without an owner."""
        written = self._selector(str(pod.group))
        if written is None:
            return None
        labels = written.get("matchLabels") or {}
        if written.get("matchExpressions"):
            selector = label_selectors.readable(written)
            return Peers(selector, are_group=False)
        return Peers(
            label_selectors.from_map(labels), self._cluster.selects_just_group(pod, labels)
        )

    def _selector(self, uid: str) -> Object | None:
        for informer in self._workloads:
            for workload in informer.views(informer.keys_by_index(INDEX, uid)):
                written: Object = workload["spec"].get("selector") or {}
                is_plain = informer.kind == kinds.REPLICATION_CONTROLLER
                return {"matchLabels": written} if is_plain else written
        return None
