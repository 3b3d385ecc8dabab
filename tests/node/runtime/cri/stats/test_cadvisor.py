"""Usage under cAdvisor's names, which dashboards select by."""

from types import SimpleNamespace

from podling.node.cripb import api_pb2 as cri
from podling.node.disk_usage import DiskUsage
from podling.node.runtime.cgroups.values import BlockIo, Usage
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.stats import cadvisor
from podling.node.runtime.cri.stats.samples import ContainerSample, PodSample

SECOND = 10**9
USED = Usage(
    cpu=3_500_000_000, cpu_user=2_250_000_000, cpu_system=1_250_000_000, periods=40,
    throttled_periods=4, throttled=SECOND // 2, memory=900, memory_peak=950, inactive_file=200,
    rss=500, cache=300, kernel=50, mapped_file=60, swap=70, page_faults=80, major_page_faults=8,
    limit_hits=3, oom_kills=2, processes=5, threads=6, io=(BlockIo("999:1", 11, 12, 13, 14),),
)  # fmt: skip
LIMITS = {
    "cpu_shares": 512,
    "cpu_quota": 50_000,
    "memory_limit_in_bytes": 1000,
    "memory_swap_limit_in_bytes": 1500,
    "unified": {"pids.max": "99"},
}
DISK = SimpleNamespace(f_blocks=10, f_frsize=4096, f_files=700, f_ffree=600)
COMMON = ("container", "id", "image", "name", "namespace", "pod")
OF_THE_CONTAINER = """\
blkio_device_usage_total{device=999:1,major=999,minor=1,operation=Read} counter 11
blkio_device_usage_total{device=999:1,major=999,minor=1,operation=Write} counter 12
cpu_cfs_periods_total{} counter 40
cpu_cfs_throttled_periods_total{} counter 4
cpu_cfs_throttled_seconds_total{} counter 0.5
cpu_system_seconds_total{} counter 1.25
cpu_usage_seconds_total{cpu=total} counter 3.5
cpu_user_seconds_total{} counter 2.25
file_descriptors{} gauge 0
fs_inodes_free{device=999:2} gauge 600
fs_inodes_total{device=999:2} gauge 700
fs_limit_bytes{device=999:2} gauge 40960
fs_reads_bytes_total{device=999:1} counter 11
fs_reads_total{device=999:1} counter 13
fs_usage_bytes{device=999:2} gauge 8192
fs_writes_bytes_total{device=999:1} counter 12
fs_writes_total{device=999:1} counter 14
last_seen{} gauge 200
memory_cache{} gauge 300
memory_failcnt{} counter 3
memory_failures_total{failure_type=pgfault,scope=hierarchy} counter 80
memory_failures_total{failure_type=pgmajfault,scope=hierarchy} counter 8
memory_kernel_usage{} gauge 50
memory_mapped_file{} gauge 60
memory_max_usage_bytes{} gauge 950
memory_rss{} gauge 500
memory_swap{} gauge 70
memory_usage_bytes{} gauge 900
memory_working_set_bytes{} gauge 700
oom_events_total{} counter 2
processes{} gauge 5
sockets{} gauge 0
spec_cpu_period{} gauge 100000
spec_cpu_quota{} gauge 50000
spec_cpu_shares{} gauge 512
spec_memory_limit_bytes{} gauge 1000
spec_memory_swap_limit_bytes{} gauge 1500
start_time_seconds{} gauge 100
threads_max{} gauge 99
threads{} gauge 6
"""
OF_THE_NETWORK = """\
network_receive_bytes_total{interface=eth0} counter 100
network_receive_errors_total{interface=eth0} counter 102
network_receive_packets_dropped_total{interface=eth0} counter 103
network_receive_packets_total{interface=eth0} counter 101
network_transmit_bytes_total{interface=eth0} counter 108
network_transmit_errors_total{interface=eth0} counter 110
network_transmit_packets_dropped_total{interface=eth0} counter 111
network_transmit_packets_total{interface=eth0} counter 109
"""


def measured():
    config = cri.ContainerConfig(
        metadata={"name": "main"}, image={"image": "shop:1"}, linux={"resources": LIMITS}
    )
    record = ContainerRecord("c1", "s1", config, 0, (), "")
    times = int(200.5 * SECOND), int(100.5 * SECOND)
    container = ContainerSample(record, *times, [], USED, DiskUsage(8192, 2))
    metadata = {"name": "web", "namespace": "shop"}
    sandbox = SandboxRecord("s1", cri.PodSandboxConfig(metadata=metadata), 0, ())
    pod = PodSample(sandbox, 0, USED, [container], {"eth0": list(range(100, 116))})
    return cadvisor.metrics(pod, "999:2", DISK)


def scraped(metrics, *common):
    """Return as text the metrics that have these values for the labels that all have."""
    keys = {each.name: each.label_keys for each in cadvisor.descriptors() if each.help}
    lines = []
    for metric in metrics:
        labels = dict(zip(keys[metric.name], metric.label_values, strict=True))
        if tuple(map(labels.pop, COMMON)) == common:
            name = metric.name.removeprefix("container_")
            own = ",".join(map("=".join, labels.items()))
            kind = cri.MetricType.Name(metric.metric_type).lower()
            lines.append(f"{name}{{{own}}} {kind} {metric.value.value + metric.fraction:g}\n")
    return "".join(sorted(lines))


def of_container(found):
    (container,) = found.container_metrics
    assert (found.pod_sandbox_id, container.container_id) == ("s1", "c1")
    return scraped(container.metrics, "main", "/pod-s1/c1", "shop:1", "c1", "shop", "web")


def test_a_container_has_its_usage_and_limits_in_seconds_and_bytes():
    assert of_container(measured()) == OF_THE_CONTAINER


def test_only_the_network_of_a_pod_has_an_image_so_that_sums_count_nothing_twice():
    metrics = measured().metrics
    assert scraped(metrics, "", "/pod-s1", "pause", "s1", "shop", "web") == OF_THE_NETWORK
    own = scraped(metrics, "", "/pod-s1", "", "", "shop", "web")
    assert "memory_working_set_bytes{} gauge 700\n" in own
    assert "cfs" not in own, "a pod without a CPU limit is never throttled"
