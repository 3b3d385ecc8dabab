"""Node autoscaler: another node when pods fit nowhere, one node less when it has nothing to do.

    a pod is Unschedulable, and an empty node like the others would take it    create an instance
    an instance that was created so has no pod but daemons for `idle` seconds  cordon it, delete it

One step at a time: while a new node is on its way, no other is created.
Source: the Kubernetes document "Node Autoscaling".
"""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.controlplane.controllers.nodes.cloud_provider import CloudProvider
from podling.controlplane.controllers.relations import Subscriptions
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL
from podling.kube.control.reconciler import DONE, Reconciler, RequeueAfter, Result
from podling.kube.objects import conditions, meta, pod_resources, resource_lists
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import node_selection
from podling.kube.objects.quantity import ZERO

HOST_NAME = "kubernetes.io/hostname"
PERIOD = 2.0
"""Seconds between two looks while a node is on its way or idle."""


@dataclass(frozen=True, slots=True)
class NodeAutoscalerConfig:
    """Named after the cluster autoscaler's flags."""

    max_nodes: int
    scale_down_unneeded_time: float = 600.0
    """Seconds that a node has to be idle before it goes."""


def would_fit(pod: Object, like: Object) -> bool:
    """Whether an empty node like the given one would take the pod."""
    labels = {key: text for key, text in meta.labels(like).items() if key != HOST_NAME}
    if not node_selection(pod["spec"]).matches("", labels):
        return False
    room = resource_lists.parse((like.get("status") or {}).get("allocatable"))
    needed = pod_resources.of_pod(pod["spec"], pod_resources.REQUESTS)
    return all(amount <= room.get(name, ZERO) for name, amount in needed.items())


def is_unschedulable(pod: Object) -> bool:
    condition = conditions.of(pod, "PodScheduled") or {}
    refused = (condition.get("status"), condition.get("reason")) == ("False", "Unschedulable")
    return refused and pod_state.is_active(pod) and not pod_state.node_name(pod)


def is_idle(pods: Iterable[Object]) -> bool:
    """Whether nothing but daemons runs there."""
    return all(
        pod_state.is_finished(pod)
        or (meta.controller_of(pod) or {}).get("kind") == kinds.DAEMON_SET.kind
        for pod in pods
    )


class NodeAutoscaler:
    """Reconciles one key: the cluster."""

    name = "node-autoscaler"

    def __init__(
        self, context: ControllerContext, config: NodeAutoscalerConfig, provider: CloudProvider
    ) -> None:
        self._context = context
        self._config = config
        self._provider = provider
        self._nodes = context.informers.informer(kinds.NODE)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(NODE_INDEX, by_node)
        self._idle_since: dict[str, float] = {}
        self._reconciler = Reconciler(self.name, self._reconcile, context.backoff())
        self._subscriptions = Subscriptions()

    async def start(self) -> None:
        await self._subscriptions.add(self._pods, self._pod_changed)
        self._reconciler.enqueue(self.name)
        await self._reconciler.start()

    async def stop(self) -> None:
        self._subscriptions.end()
        await self._reconciler.stop()

    def _pod_changed(self, key: str) -> None:
        pod = self._pods.get(key)
        if pod is None or is_unschedulable(pod):
            self._reconciler.enqueue(self.name)

    async def _reconcile(self, _: str) -> Result:
        instances = await self._provider.instances()
        nodes = {name: node for name in instances if (node := self._nodes.get(name))}
        ready = [one for one in nodes.values() if conditions.status_of(one, "Ready") == "True"]
        waiting = [pod for pod in self._pods.by_index(NODE_INDEX, "") if is_unschedulable(pod)]
        on_their_way = instances.keys() - {meta.name(node) for node in ready}
        helped = [pod for pod in waiting if ready and would_fit(pod, ready[0])]
        if helped and not on_their_way and len(instances) < self._config.max_nodes:
            await self._scale_up(helped, len(instances))
            return RequeueAfter(PERIOD)
        added = [name for name, autoscaled in instances.items() if autoscaled and name in nodes]
        if not waiting:
            await self._scale_down(added)
        return RequeueAfter(PERIOD) if waiting or added or on_their_way else DONE

    async def _scale_up(self, pods: Sequence[Object], size: int) -> None:
        for pod in pods:
            text = f"pod triggered scale-up: {size}->{size + 1} (max: {self._config.max_nodes})"
            self._context.recorder.event(pod, NORMAL, "TriggeredScaleUp", text)
        await self._provider.create_instance()

    async def _scale_down(self, added: Sequence[str]) -> None:
        now = asyncio.get_running_loop().time()
        for name in added:
            if not is_idle(self._pods.by_index(NODE_INDEX, name)):
                self._idle_since.pop(name, None)
                continue
            since = self._idle_since.setdefault(name, now)
            if now - since >= self._config.scale_down_unneeded_time:
                await self._remove(name)
                return

    async def _remove(self, name: str) -> None:
        """Cordon first: a pod that came meanwhile keeps the node."""
        client = self._context.client
        try:
            await client.patch(kinds.NODE, name, {"spec": {"unschedulable": True}})
            pods = (await client.list(kinds.POD, field_selector=f"spec.nodeName={name}")).items
            if not is_idle(pods):
                await client.patch(kinds.NODE, name, {"spec": {"unschedulable": None}})
                self._idle_since.pop(name, None)
                return
            await self._provider.delete_instance(name)
            await client.delete(kinds.NODE, name)
        except NotFound:
            return
        self._idle_since.pop(name, None)
