"""The node autoscaler, which adds a node for unschedulable pods and removes unneeded ones.

    a pod is Unschedulable, and an empty node like the others would take it    create an instance
    an autoscaled instance has been unneeded for a while                       drain it, delete it
    its node has not registered in time                                        delete it

It takes one step at a time: while a new node is starting, no other is created. A taint marks the
node that is being drained, so that the next leader can continue. `node_fit` makes the decisions.

Source: the Kubernetes document "Node Autoscaling".
"""

import asyncio
import logging
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.controlplane.controllers.nodes import node_fit, taints
from podling.controlplane.controllers.nodes.cloud_provider import CloudProvider
from podling.controlplane.controllers.nodes.node_fit import Host
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import NotFound, TooManyRequests
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_SCHEDULE, taints_of

log = logging.getLogger(__name__)

DRAINING = "ToBeDeletedByClusterAutoscaler"
PERIOD = 2.0
"""Seconds between checks while a node is starting or idle."""


@dataclass(frozen=True, slots=True)
class NodeAutoscalerConfig:
    """The node autoscaler's settings, named after the cluster autoscaler's flags."""

    max_nodes: int
    scale_down_unneeded_time: float = 600.0
    """Seconds that a node must be unneeded before it is removed."""
    max_node_provision_time: float = 300.0
    """Seconds to wait for a new instance's node."""


class NodeAutoscaler(KeyController):
    """Adds and removes nodes through the cloud provider. Its only key stands for the whole
    cluster.
    """

    name = "node-autoscaler"

    def __init__(
        self, context: ControllerContext, config: NodeAutoscalerConfig, provider: CloudProvider
    ) -> None:
        super().__init__(context, clock=context.time.real)
        self._context = context
        self._config = config
        self._provider = provider
        self._nodes = context.informers.informer(kinds.NODE)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(NODE_INDEX, by_node)
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._unneeded_since: dict[str, float] = {}
        self._starting_since: dict[str, float] = {}

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._pods, self._pod_changed)
        self._reconciler.enqueue(self.name)

    def _pod_changed(self, key: str) -> None:
        pod = self._pods.get(key)
        if pod is None or node_fit.waits_for_node(pod):
            self._reconciler.enqueue(self.name)

    async def _reconcile(self, _: str) -> Result:
        instances = await self._provider.instances()
        added = [name for name, autoscaled in instances.items() if autoscaled]
        waiting = list(filter(node_fit.waits_for_node, self._pods.by_index(NODE_INDEX, "")))
        if not waiting and not added:
            return DONE
        hosts = {
            name: _host(node, self._pods.by_index(NODE_INDEX, name))
            for name in instances
            if (node := self._nodes.get(name))
        }
        ready = [host for host in hosts.values() if taints.ready_status(host.node) == "True"]
        twin = ready[0].twin() if ready else None
        helped = [pod for pod in waiting if twin and node_fit.needs_node(pod, ready, twin)]
        removable = [hosts[name] for name in added if name in hosts]
        starting = await self._await_instances(added, hosts, helped)
        # Draining is canceled for pods that need the node, so a draining node counts as coming
        # room.
        room_is_coming = starting or any(_has_taint(one.node, DRAINING) for one in removable)
        if helped and not room_is_coming and len(instances) < self._config.max_nodes:
            await self._scale_up(helped, len(instances))
        unneeded = [] if helped else [one for one in removable if self._is_unneeded(one, ready)]
        await self._scale_down(removable, unneeded)
        return RequeueAfter(PERIOD)

    async def _await_instances(
        self, added: Sequence[str], hosts: Mapping[str, Host], pods: Sequence[Object]
    ) -> bool:
        """Return whether an instance is still starting in time, and delete those that never
        registered.

        A node that registered but does not become ready is removed like any other unneeded node.
        """
        now, limit = asyncio.get_running_loop().time(), self._config.max_node_provision_time
        starting = [name for name in added if name not in hosts or _is_starting(hosts[name].node)]
        self._starting_since = {name: self._starting_since.get(name, now) for name in starting}
        late = [name for name, since in self._starting_since.items() if since + limit <= now]
        for name in late:
            if name not in hosts and not self._holds_volume(name):
                text = f"node {name} failed to register within {limit:g}s; deleting its instance"
                log.warning("%s", text)
                for pod in pods:
                    self._context.recorder.event(pod, WARNING, "ScaleUpTimedOut", text)
                await self._provider.delete_instance(name)
                del self._starting_since[name]  # the next instance may have the same name
        return len(late) < len(starting)

    def _holds_volume(self, node: str) -> bool:
        return any(node_fit.holds_volume(node, one) for one in self._volumes.objects())

    def _is_unneeded(self, host: Host, ready: Sequence[Host]) -> bool:
        if not node_fit.is_unneeded(host, [other for other in ready if other is not host]):
            return False
        return not self._holds_volume(meta.name(host.node))

    async def _scale_up(self, pods: Sequence[Object], size: int) -> None:
        for pod in pods:
            text = f"pod triggered scale-up: {size}->{size + 1} (max: {self._config.max_nodes})"
            self._context.recorder.event(pod, NORMAL, "TriggeredScaleUp", text)
        await self._provider.create_instance()

    async def _scale_down(self, removable: Sequence[Host], unneeded: Sequence[Host]) -> None:
        now, delay = asyncio.get_running_loop().time(), self._config.scale_down_unneeded_time
        nodes = {meta.name(host.node): host.node for host in unneeded}
        self._unneeded_since = {name: self._unneeded_since.get(name, now) for name in nodes}
        due = [nodes[name] for name, since in self._unneeded_since.items() if since + delay <= now]
        draining = next((host for host in removable if _has_taint(host.node, DRAINING)), None)
        if draining is not None and meta.name(draining.node) in nodes:
            await self._drain(draining)
        elif draining is not None:
            await self._mark(draining.node, draining=False)
        elif due:
            await self._mark(due[0], draining=True)
            text = "marked the node as toBeDeleted/unschedulable"
            self._context.recorder.event(due[0], NORMAL, "ScaleDown", text)

    async def _mark(self, node: Object, *, draining: bool) -> None:
        kept = [taint for taint in node["spec"].get("taints") or () if taint["key"] != DRAINING]
        own = [{"key": DRAINING, "effect": NO_SCHEDULE}] if draining else []
        spec = {**node["spec"], "taints": kept + own}
        await self._context.client.update(kinds.NODE, {**node, "spec": spec})

    async def _drain(self, host: Host) -> None:
        """Evict the node's pods as disruption budgets allow, and delete the node once it is
        empty.
        """
        client, name = self._context.client, meta.name(host.node)
        for pod in filter(pod_state.is_active, host.workload):
            eviction = {
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": meta.name(pod)},
                "deleteOptions": {"preconditions": {"uid": meta.uid(pod)}},
            }
            with suppress(NotFound, TooManyRequests):
                await client.create_subresource(
                    kinds.POD, meta.name(pod), "eviction", eviction, meta.namespace(pod)
                )
                text = "deleting pod for node scale down"
                self._context.recorder.event(pod, NORMAL, "ScaleDown", text)
        # The cache may not show a pod that was bound before the taint.
        live = await client.list(kinds.POD, field_selector=f"spec.nodeName={name}")
        if not _host(host.node, live.items).workload:
            await self._provider.delete_instance(name)
            with suppress(NotFound):
                await client.delete(kinds.NODE, name)


def _host(node: Object, pods: Iterable[Object]) -> Host:
    return Host(node, tuple(pod for pod in pods if not pod_state.is_finished(pod)))


def _is_starting(node: Object) -> bool:
    return taints.ready_status(node) == "False" or _has_taint(node, taints.NOT_READY)


def _has_taint(node: Object, key: str) -> bool:
    return any(taint["key"] == key for taint in taints_of(node, NO_SCHEDULE))
