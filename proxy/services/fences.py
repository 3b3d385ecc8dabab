"""Has connections reset that lead to a pod which a failover has replaced.

Its machine may be silent, so its clients would otherwise wait for their own timeouts. A pod that
merely leaves a Service keeps its connections, so only a change of the annotation FENCED counts.
A value that was there before this process is ignored, since its address may have a new owner.
"""

import asyncio
from collections.abc import Callable
from ipaddress import ip_address
from typing import NamedTuple

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import endpoint_slices, meta
from podling.kube.objects.service_annotations import FENCED

ROUND_SECONDS, ROUNDS = 0.1, 300
"""The resets are repeated, because clients that have cached the address go on calling it."""
_BY_SERVICE = "fences"


class Fence(NamedTuple):
    service: str
    """The key of the Service."""
    address: str
    cluster_ips: tuple[str, ...]
    """Those of the Service, but only in the first round. Later connections reach the new pod."""


class Fences:
    """The component that calls `reset` in rounds, while the Service does not list the address."""

    name = "fences"

    def __init__(
        self,
        informers: InformerFactory,
        reset: Callable[[Fence], None],
        on_death: OnDeath | None = None,
    ) -> None:
        self._services = informers.informer(kinds.SERVICE)
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._reset = reset
        self._rounds: dict[str, asyncio.Task[None]] = {}
        self._tasks = TaskSet(self.name, on_death)

    async def start(self) -> None:
        self._services.subscribe(self._service_changed, existing=False)

    async def stop(self) -> None:
        await self._tasks.close()

    def _service_changed(self, key: str) -> None:
        if FENCED.encode() not in (self._services.encoded(key) or b""):
            return
        states = self._services.states(key)
        value = meta.annotations(states[-1]).get(FENCED, "")
        if value == meta.annotations(states[0]).get(FENCED, ""):
            return
        try:
            address = str(ip_address(value.partition(" ")[0]))
        except ValueError:
            return
        self._slices.add_index(_BY_SERVICE, endpoint_slices.by_service)
        self._rounds = {one: task for one, task in self._rounds.items() if not task.done()}
        if earlier := self._rounds.get(key):
            earlier.cancel()
        cluster_ips = (each for each in states[-1]["spec"].get("clusterIPs", ()) if each != "None")
        fence = Fence(key, address, tuple(cluster_ips))
        self._rounds[key] = self._tasks.spawn(self._enforce(fence), name=key)

    async def _enforce(self, fence: Fence) -> None:
        for _ in range(ROUNDS):
            was_listed = self._is_listed(fence)
            await asyncio.sleep(ROUND_SECONDS)  # Meanwhile, the routes follow the slices.
            if not (was_listed or self._is_listed(fence)):
                self._reset(fence)
                fence = fence._replace(cluster_ips=())

    def _is_listed(self, fence: Fence) -> bool:
        return any(
            fence.address in endpoint["addresses"]
            for each in self._slices.by_index(_BY_SERVICE, fence.service)
            for endpoint in each.get("endpoints") or ()
        )
