"""The eviction manager: checks the machine at intervals, and evicts pods.

Without pressure a round reads a few files; it measures only pods that have a storage limit.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.config import KubeletConfig
from podling.node.kubelet.containers.node_facts import Recorder
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.eviction import victims
from podling.node.kubelet.housekeeping.image_gc import ImageCollector
from podling.node.kubelet.planning.eviction_thresholds import Observation, Pressure, Shortage
from podling.node.kubelet.planning.pod_view import Eviction
from podling.node.kubelet.pods.pod_workers import PodWorkers
from podling.node.kubelet.stats import machine_stats
from podling.node.kubelet.stats.stats_provider import StatsProvider

log = logging.getLogger(__name__)

TERMINATION_SECONDS = 30.0
"""Seconds to wait for an evicted pod to end, beyond its grace period."""


class EvictionManager:
    """Evicts at most one pod per round for pressure, so the next round sees what was freed."""

    def __init__(
        self,
        config: KubeletConfig,
        pods: PodWorkers,
        stats: StatsProvider,
        images: ImageCollector,
        recorder: Recorder,
    ) -> None:
        self._config = config
        self._pods = pods
        self._stats = stats
        self._images = images
        self._recorder = recorder
        self._pressure = Pressure(config.eviction)

    @property
    def conditions(self) -> frozenset[str]:
        """The node's pressure conditions that are true."""
        return self._pressure.conditions

    async def run(self, changed: Callable[[], None]) -> None:
        """Check and evict until canceled, calling `changed` whenever `conditions` change."""
        while True:
            try:
                before, now = self.conditions, asyncio.get_running_loop().time()
                shortages = self._pressure.observe(self._observe(), now)
                if self.conditions != before:
                    changed()
                if not await self._enforce_limits() and shortages:
                    await self._relieve_pressure(shortages)
            except (OSError, RuntimeCallError) as error:
                log.warning("cannot check for evictions: %s", error)
            await asyncio.sleep(self._config.eviction.interval)

    def _observe(self) -> dict[str, Observation]:
        directories = self._config.root_directory, self._config.log_directory
        disks = [machine_stats.file_system(directory) for directory in directories]
        pids = machine_stats.process_ids()
        memory = Observation(machine_stats.available_memory(), machine_stats.total_memory())
        return {
            "memory.available": memory,
            "nodefs.available": min(
                Observation(d["availableBytes"], d["capacityBytes"]) for d in disks
            ),
            "nodefs.inodesFree": min(Observation(d["inodesFree"], d["inodes"]) for d in disks),
            "pid.available": Observation(pids["maxpid"] - pids["curproc"], pids["maxpid"]),
        }

    async def _enforce_limits(self) -> bool:
        """Evict the pods that exceed their storage limits, and return whether there were any."""
        limited = {meta.uid(p): p for p in self._pods.active() if victims.has_storage_limit(p)}
        if not limited:
            return False
        evictions = [
            self._evict(limited[uid], eviction)
            for uid, stats in (await self._stats.of_pods(list(limited.values()))).items()
            if (eviction := victims.for_storage_limit(limited[uid], stats))
        ]
        return bool(await asyncio.gather(*evictions))

    async def _relieve_pressure(self, shortages: list[Shortage]) -> None:
        pods, name = self._pods.active(), self._config.node_name
        # kubectl finds a node's Events by its name in place of the uid, too.
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name}}
        stats = await self._stats.of_pods(pods)
        for shortage in shortages:
            text = f"Attempting to reclaim {shortage.resource}"
            self._recorder.event(node, "Warning", "EvictionThresholdMet", text)
            if shortage.resource in (victims.STORAGE, "inodes") and await self._remove_image():
                return
            if found := victims.for_shortage(shortage, pods, stats):
                await self._evict(*found)
                return

    async def _remove_image(self) -> bool:
        """Remove an unused image before evicting pods, unless image collection is turned off."""
        return self._config.image_gc.high_threshold < 100 and await self._images.collect(1) > 0

    async def _evict(self, pod: Object, eviction: Eviction) -> None:
        self._stats.evictions[eviction.signal] += 1
        log.warning("evicting pod %s: %s", meta.key(pod), eviction.message)
        self._recorder.event(pod, "Warning", eviction.reason, eviction.message)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout((eviction.grace or 0) + TERMINATION_SECONDS):
                await self._pods.evict(meta.uid(pod), eviction)
