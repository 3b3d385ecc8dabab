"""Graceful node shutdown: the pods are terminated in order before their machine goes down.

Source: Kubernetes documentation, "Node Shutdowns".
"""

import asyncio
import contextlib
import math
from collections.abc import Callable
from dataclasses import dataclass

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.planning.admission import Rejection, is_critical
from podling.node.kubelet.planning.pod_view import Eviction
from podling.node.kubelet.pods.pod_worker import WorkerSettings
from podling.node.kubelet.pods.pod_workers import PodWorkers

TERMINATED = "Pod was terminated in response to imminent node shutdown."
REJECTED = Rejection("NodeShutdown", "Pod was rejected as the node is shutting down.")
MARGIN = 2.0
"""Seconds for SIGKILL to work, and for the last statuses to be written."""


@dataclass(frozen=True, slots=True)
class ShutdownPolicy:
    """The shutdown grace period for all pods, and its last part for critical pods, in seconds."""

    grace_period: float = 30.0
    critical_grace_period: float = 10.0


class NodeShutdown:
    """Terminates the node's pods when systemd-logind or a signal announces a shutdown."""

    def __init__(
        self,
        policy: ShutdownPolicy,
        pods: PodWorkers,
        settings: WorkerSettings,
        changed: Callable[[], None],
    ) -> None:
        """`changed` is called when `under_way` has changed."""
        self._policy = policy
        self._pods = pods
        self._admissions = settings.tools.admissions
        self._status = settings.status
        self._changed = changed

    @property
    def under_way(self) -> bool:
        return self._admissions.refusal is REJECTED

    async def run(self) -> None:
        """Refuse new pods, terminate the ordinary ones, then the critical ones, and report it."""
        self._admissions.refusal = REJECTED
        self._changed()
        critical = self._policy.critical_grace_period
        ordinary = [pod for pod in self._pods.active() if not is_critical(pod)]
        await self._terminate(ordinary, self._policy.grace_period - critical)
        await self._terminate(self._pods.active(), critical)
        for _ in range(20):
            if self._status.idle:
                return
            await asyncio.sleep(MARGIN / 20)

    def cancel(self) -> None:
        """Handle a canceled shutdown: new pods are admitted again."""
        self._admissions.refusal = None
        self._changed()

    async def _terminate(self, pods: list[Object], seconds: float) -> None:
        eviction = Eviction("Terminated", TERMINATED, math.floor(seconds))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds + MARGIN):
                await asyncio.gather(*(self._pods.evict(meta.uid(pod), eviction) for pod in pods))
