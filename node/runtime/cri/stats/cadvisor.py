"""Converts usage samples to cAdvisor's metric names and labels (its docs/storage/prometheus.md).

As in cAdvisor, a pod's own cgroup has no `container` or `image` label, and its network metrics have
an `image`. Common dashboards select by that.
"""

import os
from collections.abc import Iterator

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cgroups.values import Limits, Usage
from podling.node.runtime.cri.pod_cgroups import limits_of, pod_limits
from podling.node.runtime.cri.stats.samples import ContainerSample, Interfaces, PodSample

NANO = 1e9
LABELS = ("container", "id", "image", "name", "namespace", "pod")
NETWORK = ("bytes", "packets", "errors", "packets_dropped")
DIRECTIONS = ("receive", "transmit")

METRICS: dict[str, tuple[str, ...]] = {
    "blkio_device_usage_total": ("Bytes of block I/O.", "device", "major", "minor", "operation"),
    "cpu_cfs_periods_total": ("Enforcement periods that have elapsed.",),
    "cpu_cfs_throttled_periods_total": ("Periods in which the container was throttled.",),
    "cpu_cfs_throttled_seconds_total": ("Time for which the container was throttled.",),
    "cpu_system_seconds_total": ("CPU time in the kernel.",),
    "cpu_usage_seconds_total": ("CPU time.", "cpu"),
    "cpu_user_seconds_total": ("CPU time in user space.",),
    "file_descriptors": ("Open file descriptors.",),
    "fs_inodes_free": ("Free inodes of the container's file system.", "device"),
    "fs_inodes_total": ("Inodes of the container's file system.", "device"),
    "fs_limit_bytes": ("Size of the container's file system.", "device"),
    "fs_reads_bytes_total": ("Bytes read.", "device"),
    "fs_reads_total": ("Completed reads.", "device"),
    "fs_usage_bytes": ("Size of the container's writable layer.", "device"),
    "fs_writes_bytes_total": ("Bytes written.", "device"),
    "fs_writes_total": ("Completed writes.", "device"),
    "last_seen": ("Time of the measurement, in Unix seconds.",),
    "memory_cache": ("Bytes of page cache.",),
    "memory_failcnt": ("How often memory usage hit the limit.",),
    "memory_failures_total": ("Page faults.", "failure_type", "scope"),
    "memory_kernel_usage": ("Bytes of kernel memory.",),
    "memory_mapped_file": ("Bytes of mapped files.",),
    "memory_max_usage_bytes": ("Highest memory usage.",),
    "memory_rss": ("Bytes of anonymous memory.",),
    "memory_swap": ("Bytes of swap.",),
    "memory_usage_bytes": ("Memory usage, with all of the page cache.",),
    "memory_working_set_bytes": ("Memory usage without inactive page cache.",),
    "oom_events_total": ("Processes killed for lack of memory.",),
    "processes": ("Processes.",),
    "sockets": ("Open sockets.",),
    "spec_cpu_period": ("CPU period in microseconds.",),
    "spec_cpu_quota": ("CPU quota in microseconds.",),
    "spec_cpu_shares": ("CPU shares.",),
    "spec_memory_limit_bytes": ("Memory limit.",),
    "spec_memory_swap_limit_bytes": ("Limit of memory and swap together.",),
    "start_time_seconds": ("Container start time, in Unix seconds.",),
    "threads": ("Threads.",),
    "threads_max": ("Limit of threads; 0 if there is none.",),
    **{
        f"network_{direction}_{what}_total": (f"Network {direction}: {what}.", "interface")
        for direction in DIRECTIONS
        for what in NETWORK
    },
}
"""For each metric, named without `container_`: its help text, then its labels beyond LABELS."""

Value = tuple[str, float, *tuple[str, ...]]
"""A metric sample: a name in METRICS, the value, and the values of the metric's own labels."""


def descriptors() -> list[cri.MetricDescriptor]:
    return [
        cri.MetricDescriptor(name=f"container_{name}", help=text, label_keys=[*LABELS, *labels])
        for name, (text, *labels) in METRICS.items()
    ]


def metrics(pod: PodSample, device: str, disk: os.statvfs_result) -> cri.PodSandboxMetrics:
    """Return a pod's metrics; `device` (`major:minor`) and `disk` describe the writable layers'
    disk.
    """
    record, path = pod.record, f"/pod-{pod.record.id}"
    names = record.config.metadata.namespace, record.config.metadata.name
    own = _of_cgroup(pod.usage, pod_limits(record.config.linux.resources))
    found = cri.PodSandboxMetrics(pod_sandbox_id=record.id)
    found.metrics.extend(_messages(own, "", path, "", "", *names))
    found.metrics.extend(
        _messages(_of_network(pod.interfaces), "", path, "pause", record.id, *names)
    )
    for each in pod.containers:
        config, id_ = each.record.config, each.record.id
        labels = config.metadata.name, f"{path}/{id_}", config.image.image, id_, *names
        values = _of_container(each, _device_name(device), disk)
        found.container_metrics.add(container_id=id_, metrics=_messages(values, *labels))
    return found


def _messages(values: Iterator[Value], *labels: str) -> list[cri.Metric]:
    return [
        cri.Metric(
            name=f"container_{name}",
            metric_type=cri.COUNTER if _is_counter(name) else cri.GAUGE,
            label_values=[*labels, *more],
            value=cri.UInt64Value(value=int(number)),
            fraction=number % 1,
        )
        for name, number, *more in values
    ]


def _is_counter(name: str) -> bool:
    return name.endswith(("_total", "_failcnt")) and name != "fs_inodes_total"


def _of_cgroup(used: Usage, limits: Limits) -> Iterator[Value]:
    yield "cpu_usage_seconds_total", used.cpu / NANO, "total"
    yield "cpu_user_seconds_total", used.cpu_user / NANO
    yield "cpu_system_seconds_total", used.cpu_system / NANO
    if limits.cpu_quota and "cpu" not in used.unmeasured:
        yield "cpu_cfs_periods_total", used.periods
        yield "cpu_cfs_throttled_periods_total", used.throttled_periods
        yield "cpu_cfs_throttled_seconds_total", used.throttled / NANO
    if limits.cpu_quota:
        yield "spec_cpu_quota", limits.cpu_quota
    yield "spec_cpu_period", limits.cpu_period
    yield "spec_cpu_shares", limits.cpu_shares
    yield "spec_memory_limit_bytes", limits.memory
    yield "spec_memory_swap_limit_bytes", limits.memory + limits.swap
    yield "memory_usage_bytes", used.memory
    if used.memory_peak:  # Only a cgroup measures it.
        yield "memory_max_usage_bytes", used.memory_peak
    yield "memory_working_set_bytes", used.working_set
    yield "memory_rss", used.rss
    if "memory" not in used.unmeasured:
        yield "memory_cache", used.cache
        yield "memory_kernel_usage", used.kernel
        yield "memory_mapped_file", used.mapped_file
        yield "memory_swap", used.swap
        yield "memory_failcnt", used.limit_hits
        yield "oom_events_total", used.oom_kills
    yield "memory_failures_total", used.page_faults, "pgfault", "hierarchy"
    yield "memory_failures_total", used.major_page_faults, "pgmajfault", "hierarchy"
    yield "processes", used.processes
    yield "threads", used.threads
    yield "threads_max", limits.pids
    for io in used.io:
        device, (major, minor) = _device_name(io.device), io.device.split(":")
        yield "fs_reads_total", io.reads, device
        yield "fs_writes_total", io.writes, device
        yield "fs_reads_bytes_total", io.read_bytes, device
        yield "fs_writes_bytes_total", io.written_bytes, device
        yield "blkio_device_usage_total", io.read_bytes, device, major, minor, "Read"
        yield "blkio_device_usage_total", io.written_bytes, device, major, minor, "Write"


def _of_container(sample: ContainerSample, device: str, disk: os.statvfs_result) -> Iterator[Value]:
    yield from _of_cgroup(sample.usage, limits_of(sample.record.config.linux.resources))
    if not sample.usage.io and (totals := sample.disk_bytes()):
        yield "fs_reads_bytes_total", totals["read_bytes"], ""
        yield "fs_writes_bytes_total", totals["write_bytes"], ""
    yield "start_time_seconds", sample.started_at // NANO
    yield "last_seen", sample.time // NANO
    yield "file_descriptors", len(sample.open_files)
    yield "sockets", sum(file.startswith("socket:") for file in sample.open_files)
    yield "fs_usage_bytes", sample.written.size, device
    yield "fs_limit_bytes", disk.f_blocks * disk.f_frsize, device
    yield "fs_inodes_total", disk.f_files, device
    yield "fs_inodes_free", disk.f_ffree, device


def _of_network(interfaces: Interfaces) -> Iterator[Value]:
    for name, counts in interfaces.items():
        for direction, first in zip(DIRECTIONS, (0, 8), strict=True):
            for column, what in enumerate(NETWORK, first):
                yield f"network_{direction}_{what}_total", counts[column], name


def _device_name(numbers: str) -> str:
    try:
        return "/dev/" + os.path.basename(os.readlink(f"/sys/dev/block/{numbers}"))
    except OSError:
        return numbers
