"""Carries out a scheduling decision: binds the pod's devices and volumes, then creates the
Binding.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from podling.controlplane.scheduler.device_binder import DeviceBinder
from podling.controlplane.scheduler.metrics import SchedulerMetrics
from podling.controlplane.scheduler.node_info import NodeFacts
from podling.controlplane.scheduler.plugins.dynamic_resources import DynamicResources
from podling.controlplane.scheduler.plugins.plugin import Change, ClaimChange
from podling.controlplane.scheduler.plugins.volume_binding import VolumeBinding
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import Listers, Profile
from podling.controlplane.scheduler.volume_binder import VolumeBinder
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta

PreBind = Callable[[], Awaitable[None]]


class Binder:
    """Gives the plugins access to pods' claims (`listers`), and writes scheduling decisions to the
    API.
    """

    def __init__(
        self,
        client: Client,
        informers: InformerFactory,
        notify: Callable[[Change], None],
        metrics: SchedulerMetrics | None = None,
    ) -> None:
        """`notify` is called with each change that may help a pod that waits for a claim."""
        self._client = client
        self._notify = notify
        self._metrics = metrics or SchedulerMetrics()
        self.volumes = VolumeBinder(client, informers)
        self.devices = DeviceBinder(client, informers, notify)
        self.listers = Listers(
            self.volumes.prefilter,
            self.volumes.get,
            self.devices.get,
            self.devices.allocator_for,
            self.volumes.csi.attachments,
        )

    def subscribe(self) -> list[Callable[[], None]]:
        """Subscribe to volume and device changes, and return the functions that unsubscribe."""
        ends = self.volumes.subscribe(lambda key: self._notify(ClaimChange(key)))
        return ends + self.devices.subscribe()

    async def wait_synced(self) -> None:
        await self.volumes.wait_synced()
        await self.devices.wait_synced()

    def reserve(
        self, pod: PodInfo, node: NodeFacts, profile: Profile, obstacle: Callable[[], str]
    ) -> list[PreBind]:
        """Reserve the pod's devices and volumes on the node, and return the steps for
        `pre_bind`.
        """
        steps: list[PreBind] = []
        if pod.resource_claims and profile.filters_by(DynamicResources.name):
            steps.append(partial(self.devices.bind, pod, self.devices.assume(pod, node)))
        if pod.claims and profile.filters_by(VolumeBinding.name):
            bindings = self.volumes.assume(self.volumes.prefilter(pod), node)
            if bindings is not None:
                seconds = profile.volume_bind_timeout
                bind = partial(self.volumes.bind, bindings, node, obstacle, seconds)
                steps.append(partial(self._metrics.time_volumes, bind))
        return steps

    async def pre_bind(self, steps: list[PreBind]) -> None:
        """Run all steps to completion, since each releases its reservation; then raise the first
        error.
        """
        for outcome in await asyncio.gather(*(step() for step in steps), return_exceptions=True):
            if outcome is not None:
                raise outcome

    async def bind(self, pod: PodInfo, node_name: str) -> None:
        """Create the Binding that assigns the pod to the node. Raises the client's errors."""
        namespace, name = meta.split_key(pod.key)
        target = {"apiVersion": "v1", "kind": "Node", "name": node_name}
        binding = {**pod.reference, "kind": "Binding", "target": target}
        await self._client.create_subresource(kinds.POD, name, "binding", binding, namespace)
