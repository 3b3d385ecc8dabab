"""Pod garbage collection for deleted nodes, whose pods have no kubelet left to stop them.

For the same reason, a pod that is deleted before it has a node is marked as failed here. The
control plane's own pods are left alone: they run on replicas, which are not Nodes.

Deleting a Node stops no process, so a pod that must run once (see `fencing`) stays Terminating
while its node is one of Podling's own and may still run.

Source: the Kubernetes document "Pod Lifecycle: garbage collection of Pods".
"""

from podling.controlplane.controllers import fencing, pod_disruption
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.fencing import Liveness, LivenessCheck
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import MIRROR, Object

ORPHANED = ("DeletionByPodGC", "PodGC: node no longer exists")
UNSCHEDULED = "(unscheduled)"
"""The key for pods that are deleted before they have a node; no node can have this name."""


def runs_on_replica(pod: Object) -> bool:
    """Whether the pod is one of the control plane's, whose `nodeName` names no Node."""
    return MIRROR in meta.annotations(pod) and meta.labels(pod).get("tier") == "control-plane"


class PodGcController(KeyController):
    """Deletes the pods that are bound to nodes that no longer exist. Its keys are node names."""

    name = "pod-gc"

    def __init__(
        self,
        context: ControllerContext,
        workers: int,
        quarantine: float,
        liveness: LivenessCheck,
        period: float,
    ) -> None:
        """`quarantine` is the seconds that a missing node is given to come back under the same
        name. `period` is how long a deleted pod without a node may stay Pending.
        """
        super().__init__(context, workers)
        self._context = context
        self._client = context.client
        self._liveness = liveness
        self._quarantine = quarantine
        self._period = period
        self._missing_since: dict[str, float] = {}
        """Since when each node is known to be missing."""
        self._nodes = context.informers.informer(kinds.NODE)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(NODE_INDEX, by_node)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)
        await self._subscriptions.relate(self._pods, self._bound_to_nothing, self._node_changed)

    def _node_changed(self, name: str) -> None:
        if name == UNSCHEDULED:
            self._reconciler.enqueue_after(name, self._period)
        elif self._nodes.resource_version(name):
            self._missing_since.pop(name, None)
        else:
            self._missing_since.setdefault(name, self._context.time.steady())
            self._reconciler.enqueue_after(name, self._quarantine)

    def _bound_to_nothing(self, pod: Object) -> list[str]:
        node = pod_state.node_name(pod)
        if runs_on_replica(pod):
            return []
        if not node:
            return [UNSCHEDULED] if meta.is_deleting(pod) and meta.finalizers(pod) else []
        return [] if self._nodes.resource_version(node) else [node]

    async def _reconcile(self, key: str) -> Result:
        if key == UNSCHEDULED:
            for pod in filter(meta.is_deleting, self._pods.by_index(NODE_INDEX, "")):
                await pod_disruption.mark_failed(self._client, pod)
            return DONE
        pods = [pod for pod in self._pods.by_index(NODE_INDEX, key) if self._bound_to_nothing(pod)]
        if not pods or self._nodes.resource_version(key):
            self._missing_since.pop(key, None)
            return DONE
        now = self._context.time.steady()
        if (left := self._missing_since.setdefault(key, now) + self._quarantine - now) > 0:
            return RequeueAfter(left)  # This timer was set for an earlier node of that name.
        try:
            await self._client.get(kinds.NODE, key)
        except NotFound:
            return await self._remove(pods, key)
        return DONE

    async def _remove(self, pods: list[Object], node: str) -> Result:
        if await self._liveness(node) is Liveness.UNMANAGED:
            for pod in pods:
                await pod_disruption.fail_and_remove(self._context, pod, *ORPHANED)
            return DONE
        for pod in pods:
            force = not fencing.must_run_once(pod)
            if force or not meta.is_deleting(pod):
                await pod_disruption.disrupt(self._context, pod, *ORPHANED, force=force)
        waiting = list(filter(fencing.must_run_once, pods))
        if waiting and await self._liveness(node) is Liveness.MAY_RUN:
            return RequeueAfter(fencing.RECHECK, repeats=True)
        for pod in waiting:
            await pod_disruption.disrupt(self._context, pod, *ORPHANED, force=True)
        return DONE
