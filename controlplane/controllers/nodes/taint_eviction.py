"""Evicts pods from nodes whose NoExecute taints they do not tolerate, or no longer tolerate.

A pod on a reachable node is terminated gracefully. On an unreachable node no kubelet can confirm
that, so the pod is removed immediately: its replacement should not wait for a machine that may
never come back. If the node does come back, its kubelet stops the pods that it should not run.

Source: the Kubernetes document "Taints and Tolerations: taint based evictions".
"""

from dataclasses import dataclass

from podling.controlplane.controllers import pod_disruption
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.controlplane.controllers.nodes import taints
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, meta, pod_state, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_EXECUTE, taints_of, tolerations

OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
STATEFUL_POD = "statefulset.kubernetes.io/pod-name"
EVICTED = ("DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint")


@dataclass(frozen=True, slots=True)
class Eviction:
    """The decision to delete a pod in `after` seconds; with `force`, without waiting for its
    kubelet.
    """

    after: float
    force: bool


def plan_eviction(
    pod: Object, node: Object, now: float, noticed: float, *, partitions: bool = False
) -> Eviction | None:
    """Decide whether and when to evict a pod. `noticed` is when its node's taints were first seen.

    With `partitions`, an unreachable node may still run its pods. A StatefulSet's pod then keeps
    its name until the node is deleted or declared out of service, so that it never runs twice.
    """
    evicting = taints_of(node, NO_EXECUTE)
    keys = {taint.get("key") for taint in evicting}
    at_most_one = partitions and STATEFUL_POD in meta.labels(pod)
    force = taints.UNREACHABLE in keys and (not at_most_one or OUT_OF_SERVICE in keys)
    if meta.is_deleting(pod):
        if not force:
            return None
        due = timestamps.parse_time(meta.metadata(pod)["deletionTimestamp"])
        return Eviction(max(0.0, due - now), force=True)
    if not evicting or pod_state.is_finished(pod):
        return None
    accepted = tolerations(pod.get("spec") or {})
    time = taints.eviction_time(accepted, evicting, noticed, _arrival(pod))
    return None if time is None else Eviction(max(0.0, time - now), force)


def _arrival(pod: Object) -> float:
    """Return the time at which the pod was bound to its node, or created on it."""
    bound = (conditions.of(pod, "PodScheduled") or {}).get("lastTransitionTime")
    return timestamps.parse_time(bound or meta.metadata(pod)["creationTimestamp"])


class TaintEvictionController(KeyController):
    """Deletes each pod whose toleration of its node's NoExecute taints is missing or has run
    out.
    """

    name = "taint-eviction"

    def __init__(self, context: ControllerContext, workers: int, *, partitions: bool) -> None:
        super().__init__(context, workers)
        self._partitions = partitions
        self._context = context
        self._nodes = context.informers.informer(kinds.NODE)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(NODE_INDEX, by_node)
        #: Nodes whose taints evict.
        self._evicting: set[str] = set()
        #: The monotonic time at which each pod to be evicted was first seen on a tainted node.
        self._noticed: dict[str, float] = {}

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)
        await self._subscriptions.add(self._pods, self._pod_changed)

    def clock_jumped(self) -> None:
        self._reconciler.expedite()

    def _node_changed(self, name: str) -> None:
        node = self._nodes.view(name)
        if node is None or not taints_of(node, NO_EXECUTE):
            self._evicting.discard(name)
            for key in self._pods.keys_by_index(NODE_INDEX, name):
                self._noticed.pop(key, None)
            return
        self._evicting.add(name)
        for key in self._pods.keys_by_index(NODE_INDEX, name):
            self._reconciler.enqueue(key)

    def _pod_changed(self, key: str) -> None:
        if not self._evicting:
            return
        pod = self._pods.view(key)
        if pod is not None and pod_state.node_name(pod) in self._evicting:
            self._reconciler.enqueue(key)

    async def _reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        node = None if pod is None else self._nodes.get(pod_state.node_name(pod))
        now = self._context.clock()
        eviction = None
        if pod is not None and node is not None:
            steady = self._context.time.steady()
            noticed = now - (steady - self._noticed.setdefault(key, steady))
            eviction = plan_eviction(pod, node, now, noticed, partitions=self._partitions)
        if pod is None or eviction is None:
            self._noticed.pop(key, None)
            return DONE
        if eviction.after > 0:
            return RequeueAfter(eviction.after)
        text = f"Marking for deletion Pod {key}"
        self._context.recorder.event(pod, NORMAL, "TaintManagerEviction", text)
        await pod_disruption.disrupt(self._context, pod, *EVICTED, force=eviction.force)
        return DONE
