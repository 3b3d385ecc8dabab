"""Measures the resource usage of pods, only on request, so an idle node pays nothing for it."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import grpc

from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from podling.node.cripb import api_pb2 as cri
from podling.node.disk_usage import DiskMeter
from podling.node.kubelet.config import KubeletConfig
from podling.node.kubelet.containers.container_config import POD_UID
from podling.node.kubelet.containers.references import VolumeError
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning.eviction_thresholds import SIGNALS
from podling.node.kubelet.planning.runtime_status import PodRuntime
from podling.node.kubelet.pods.pod_worker import WorkerSettings
from podling.node.kubelet.registration.machine import read as read_machine
from podling.node.kubelet.stats import machine_stats, prometheus_text, summary
from podling.node.kubelet.volumes.kubelet_directory import CSI_VOLUMES
from podling.node.kubelet.volumes.pod_threads import PodThreads

WINDOW_MIN, WINDOW_MAX = 1.0, 90.0
"""The shortest and longest interval, in seconds, from which a CPU rate is calculated."""
FRESH_SECONDS = 5.0
"""Seconds for which a Summary is reused, since each API server requests its own."""
VOLUME_SECONDS = 2.0
"""How long a volume's file system may take to report its usage."""
FEW = 10
"""The most pods for which the runtime is queried one by one, rather than for all at once."""


class StatsProvider:
    """Builds the stats Summary and usage metrics of a node. Its methods raise RuntimeCallError."""

    def __init__(
        self, config: KubeletConfig, settings: WorkerSettings, active: Callable[[], list[Object]]
    ) -> None:
        """`active` returns the pods that may have running containers."""
        self._config = config
        self._tools = settings.tools
        self._cache = settings.cache
        self._active = active
        self._started_at = settings.tools.clock()
        self._disk = DiskMeter()
        self._threads = PodThreads(VOLUME_SECONDS)
        self._rates = summary.CpuRates()
        self._summary: Object = {}
        self._measuring = asyncio.Lock()
        self.probes = settings.metrics.probes
        self.evictions = Counter(dict.fromkeys(SIGNALS, 0))
        """By signal. They start at zero, or Prometheus would see no increase at the first."""

    async def summary(self) -> Object:
        """Return a recent Summary. The first one after a pause takes a second to measure."""
        async with self._measuring:
            age = self._tools.clock.real() - self._rates.time
            if self._summary and 0 <= age < FRESH_SECONDS:
                return self._summary
            if not (self._summary and 0 <= age < WINDOW_MAX):
                self._summary = {}
                await self._measure()
                await asyncio.sleep(WINDOW_MIN)
            self._summary = await self._measure()
            return self._summary

    async def resource_metrics(self) -> str:
        return prometheus_text.resource(await self.summary(), self._rates.time)

    async def cadvisor_metrics(self) -> str:
        """Return /metrics/cadvisor. Without runtime metrics it has only CPU time and working
        set.
        """
        machine = prometheus_text.machine(read_machine(self._config.root_directory))
        try:
            return prometheus_text.cadvisor(*await self._tools.runtime.metrics()) + machine
        except RuntimeCallError as error:
            if error.code is not grpc.StatusCode.UNIMPLEMENTED:
                raise
            return await self.resource_metrics() + machine

    async def kubelet_metrics(self) -> str:
        """Return the kubelet's own metrics. This makes no runtime call, so it does not fail."""
        claims = await self._claims(self._active())
        return prometheus_text.evictions(self.evictions) + prometheus_text.kubelet(
            self._config.node_name,
            len(self.running_pods()),
            Counter(each.state.value for each in self._cache.containers()),
            [volume for of_pod in claims.values() for volume in of_pod if "pvcRef" in volume],
        )

    def running_pods(self) -> list[PodRuntime]:
        """Return the runtime's pods that have a ready sandbox, whether or not the API knows
        them.
        """
        found = filter(None, map(self._cache.pod, self._cache.uids()))
        return [each for each in found if each.ready_sandbox]

    async def of_pods(self, pods: Sequence[Object]) -> dict[str, Object]:
        """Return fresh PodStats, without CPU rates, for the pods that have a sandbox, by UID."""
        wanted = {meta.uid(pod): pod for pod in pods}
        selectors = [{POD_UID: uid} for uid in wanted] if len(wanted) <= FEW else [{}]
        found = {
            uid: self._pod(stats)
            for selector in selectors
            for stats in await self._tools.runtime.pod_stats(selector)
            if (uid := stats.attributes.metadata.uid) in wanted
        }
        files: dict[Path, Object] = {}
        for uid, stats in found.items():
            stats["volume"] = [{"name": name} for name in _empty_dirs(wanted[uid])]
            for volume in stats["volume"]:
                files[self._tools.volumes.directory(uid, volume["name"])] = volume
            for each in stats["containers"]:
                files[self._tools.logs.of(wanted[uid]) / each["name"]] = each["logs"] = {}
        for path, used in (await self._disk.measure(files)).items():
            files[path].update(usedBytes=used.size, inodesUsed=used.inodes)
        for uid, stats in found.items():
            media = _empty_dirs(wanted[uid])
            summary.add_ephemeral_storage(stats, in_memory=filter(media.get, media))
        return found

    def _pod(self, stats: cri.PodSandboxStats) -> Object:
        if self._config.cgroup_parent:  # containerd would report all of that as each pod's.
            for part in ("cpu", "memory"):
                stats.linux.ClearField(part)
        started = {}
        if runtime := self._cache.pod(stats.attributes.metadata.uid):
            started = {each.id: each.created_at for each in runtime.sandboxes}
            started |= {each.id: each.started_at for each in runtime.containers}
        return summary.pod(stats, started)

    async def _claims(self, pods: Sequence[Object]) -> dict[str, list[Object]]:
        """VolumeStats of claimed volumes and of inline CSI volumes, by their pod's uid."""
        of_drivers = await self._tools.csi.stats(map(meta.uid, pods))
        time = format_time(self._tools.clock())

        async def measure(pod: Object) -> list[Object]:
            uid, claims = meta.uid(pod), dict(volumes.claims_of(pod))
            usage = dict(of_drivers.get(uid, {}))
            for name in claims.keys() - usage.keys():
                with contextlib.suppress(VolumeError):  # One that does not answer is left out.
                    ask = partial(self._file_system, uid, name)
                    usage[name] = await self._threads.run(f"{uid}/{name}", ask)
            found = []
            for name in sorted(filter(usage.get, usage)):
                found.append({"name": name, "time": time, **usage[name]})
                if name in claims:
                    found[-1]["pvcRef"] = {"name": claims[name], "namespace": meta.namespace(pod)}
            return found

        measured = await asyncio.gather(*map(measure, pods))
        return dict(zip(map(meta.uid, pods), measured, strict=True))

    def _file_system(self, uid: str, name: str) -> Object:
        """Return the FsStats of a claimed volume, unless only its driver may be asked for them."""
        path = self._tools.volumes.directory(uid, name)
        with contextlib.suppress(OSError):
            if CSI_VOLUMES not in path.readlink().parts and path.is_dir():
                return machine_stats.file_system(path)
        return {}

    async def _measure(self) -> Object:
        # CPU is used in real time, whatever the cluster's clock says.
        now, time = self._tools.clock.real(), format_time(self._tools.clock())
        pods = list((await self.of_pods(self._active())).values())
        claims = await self._claims(self._active())
        for stats in pods:
            stats["volume"] += claims.get(stats["podRef"]["uid"], ())
        machine = {
            "nodeName": self._config.node_name,
            "startTime": format_time(self._started_at),
            "systemContainers": [machine_stats.kubelet(time)],
            "memory": {"time": time, "availableBytes": machine_stats.available_memory()},
            "fs": {"time": time, **machine_stats.file_system(self._config.root_directory)},
            "rlimit": {"time": time, **machine_stats.process_ids()},
        }
        found: Object = {"node": summary.node(machine, pods), "pods": pods}
        self._rates.add_to(found, now)
        return found


def _empty_dirs(pod: Object) -> dict[str, str]:
    """Return the medium of each of a pod's emptyDir volumes, by name."""
    return {
        volume["name"]: volume["emptyDir"].get("medium", "")
        for volume in pod["spec"].get("volumes") or ()
        if volume.get("emptyDir") is not None
    }
