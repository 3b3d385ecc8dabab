"""Implements the CRI calls for resource usage statistics."""

import asyncio
import os
from collections.abc import Awaitable, Callable

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cgroups.values import Usage
from podling.node.runtime.cri import statuses
from podling.node.runtime.cri.pod_cgroups import PodCgroups
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.stats import cadvisor
from podling.node.runtime.cri.stats.samples import ContainerSample, PodSample, Sampler


class StatsCalls:
    """Implements CRI's statistics and metrics methods. Each may raise CriError."""

    def __init__(self, table: PodTable, cgroups: PodCgroups) -> None:
        self._table = table
        self._sampler = Sampler(table, cgroups)
        self._directory = table.files.folder("")

    def unary(self) -> list[Callable[..., Awaitable[object]]]:
        return [
            self.ContainerStats, self.ListContainerStats, self.PodSandboxStats,
            self.ListPodSandboxStats, self.ListMetricDescriptors, self.ListPodSandboxMetrics,
        ]  # fmt: skip

    async def ContainerStats(
        self, request: cri.ContainerStatsRequest
    ) -> cri.ContainerStatsResponse:
        (sample,) = await self._sampler.containers([self._table.container(request.container_id)])
        return cri.ContainerStatsResponse(stats=self._container(sample))

    async def ListContainerStats(
        self, request: cri.ListContainerStatsRequest
    ) -> cri.ListContainerStatsResponse:
        wanted = request.filter
        records = [
            record
            for record in self._sampler.running(wanted.pod_sandbox_id)
            if record.id.startswith(wanted.id)
            and statuses.matches(wanted.label_selector, record.config.labels)
        ]
        samples = await self._sampler.containers(records)
        return cri.ListContainerStatsResponse(stats=map(self._container, samples))

    async def PodSandboxStats(
        self, request: cri.PodSandboxStatsRequest
    ) -> cri.PodSandboxStatsResponse:
        (sample,) = await self._sampler.pods([self._table.sandbox(request.pod_sandbox_id)])
        return cri.PodSandboxStatsResponse(stats=self._sandbox(sample))

    async def ListPodSandboxStats(
        self, request: cri.ListPodSandboxStatsRequest
    ) -> cri.ListPodSandboxStatsResponse:
        samples = await self._pods(request.filter)
        return cri.ListPodSandboxStatsResponse(stats=map(self._sandbox, samples))

    async def ListMetricDescriptors(
        self, request: cri.ListMetricDescriptorsRequest
    ) -> cri.ListMetricDescriptorsResponse:
        return cri.ListMetricDescriptorsResponse(descriptors=cadvisor.descriptors())

    async def ListPodSandboxMetrics(
        self, request: cri.ListPodSandboxMetricsRequest
    ) -> cri.ListPodSandboxMetricsResponse:
        number, disk = self._directory.stat().st_dev, os.statvfs(self._directory)
        device = f"{os.major(number)}:{os.minor(number)}"
        response = cri.ListPodSandboxMetricsResponse()
        for sample in await self._pods(cri.PodSandboxStatsFilter()):
            response.pod_metrics.append(cadvisor.metrics(sample, device, disk))
            await asyncio.sleep(0)
        return response

    async def _pods(self, wanted: cri.PodSandboxStatsFilter) -> list[PodSample]:
        records = [
            record
            for record in self._table.sandboxes()
            if record.ready
            and record.id.startswith(wanted.id)
            and statuses.matches(wanted.label_selector, record.config.labels)
        ]
        return await self._sampler.pods(records)

    def _container(self, sample: ContainerSample) -> cri.ContainerStats:
        config, now = sample.record.config, sample.time
        swapped = None if "memory" in sample.usage.unmeasured else _value(sample.usage.swap)
        return cri.ContainerStats(
            attributes=cri.ContainerAttributes(
                id=sample.record.id,
                metadata=config.metadata,
                labels=config.labels,
                annotations=config.annotations,
            ),
            cpu=cri.CpuUsage(timestamp=now, usage_core_nano_seconds=_value(sample.usage.cpu)),
            memory=_memory(sample.usage, config.linux.resources.memory_limit_in_bytes, now),
            swap=cri.SwapUsage(timestamp=now, swap_usage_bytes=swapped),
            writable_layer=cri.FilesystemUsage(
                timestamp=now,
                fs_id=cri.FilesystemIdentifier(mountpoint=str(self._directory)),
                used_bytes=_value(sample.written.size),
                inodes_used=_value(sample.written.inodes),
            ),
        )

    def _sandbox(self, sample: PodSample) -> cri.PodSandboxStats:
        config, used, now = sample.record.config, sample.usage, sample.time
        return cri.PodSandboxStats(
            attributes=cri.PodSandboxAttributes(
                id=sample.record.id,
                metadata=config.metadata,
                labels=config.labels,
                annotations=config.annotations,
            ),
            linux=cri.LinuxPodSandboxStats(
                cpu=cri.CpuUsage(timestamp=now, usage_core_nano_seconds=_value(used.cpu)),
                memory=_memory(used, config.linux.resources.memory_limit_in_bytes, now),
                network=_network(sample),
                # With threads, as containerd counts: each takes a process id.
                process=cri.ProcessUsage(
                    timestamp=now, process_count=_value(used.threads or used.processes)
                ),
                containers=map(self._container, sample.containers),
            ),
        )


def _memory(used: Usage, limit: int, now: int) -> cri.MemoryUsage:
    return cri.MemoryUsage(
        timestamp=now,
        working_set_bytes=_value(used.working_set),
        available_bytes=_value(max(0, limit - used.working_set)) if limit > 0 else None,
        usage_bytes=_value(used.memory),
        rss_bytes=_value(used.rss),
        page_faults=_value(used.page_faults),
        major_page_faults=_value(used.major_page_faults),
    )


def _network(sample: PodSample) -> cri.NetworkUsage | None:
    interfaces = [
        cri.NetworkInterfaceUsage(
            name=name,
            rx_bytes=_value(counts[0]),
            rx_errors=_value(counts[2]),
            tx_bytes=_value(counts[8]),
            tx_errors=_value(counts[10]),
        )
        for name, counts in sorted(sample.interfaces.items(), key=lambda item: item[0] != "eth0")
    ]
    if not interfaces:
        return None
    return cri.NetworkUsage(
        timestamp=sample.time, default_interface=interfaces[0], interfaces=interfaces[1:]
    )


def _value(number: int) -> cri.UInt64Value:
    return cri.UInt64Value(value=number)
