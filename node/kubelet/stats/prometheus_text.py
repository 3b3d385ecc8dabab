"""Usage in Prometheus' text format. Pure.

Written directly: a full node has tens of thousands of samples that share most of their labels.
"""

import functools
from collections import defaultdict
from collections.abc import Iterable, Mapping

from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import parse_time
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.registration.node_object import Machine
from podling.node.kubelet.stats.summary import NANO

_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})
_VOLUME_STATS = {
    "available_bytes": "availableBytes",
    "capacity_bytes": "capacityBytes",
    "used_bytes": "usedBytes",
    "inodes": "inodes",
    "inodes_free": "inodesFree",
    "inodes_used": "inodesUsed",
}


def resource(summary: Object, measured_at: float) -> str:
    """Format /metrics/resource. Samples have timestamps, without which metrics-server drops
    them.
    """
    node = [("", summary["node"])]
    pods, containers = [], []
    for pod in summary["pods"]:
        labels = f'namespace="{pod["podRef"]["namespace"]}",pod="{pod["podRef"]["name"]}"'
        pods.append((f"{{{labels}}}", pod))
        containers += [(f'{{container="{c["name"]}",{labels}}}', c) for c in pod["containers"]]
    stamp, text = round(measured_at * 1000), ""
    for what, rows in (("node", node), ("pod", pods), ("container", containers)):
        cpu = (f"{ls} {used['cpu']['usageCoreNanoSeconds'] / NANO} {stamp}" for ls, used in rows)
        memory = (f"{ls} {used['memory']['workingSetBytes']} {stamp}" for ls, used in rows)
        text += _family(f"{what}_cpu_usage_seconds_total", "counter", "Cumulative CPU time.", cpu)
        text += _family(f"{what}_memory_working_set_bytes", "gauge", "Working set.", memory)
    starts = (f"{ls} {parse_time(used['startTime'])}" for ls, used in containers)
    text += _family(
        "container_start_time_seconds", "gauge", "Container start time in Unix seconds.", starts
    )
    return text + _family(
        "resource_scrape_error", "gauge", "1 if collecting metrics failed.", [" 0"]
    )


def cadvisor(
    descriptors: Iterable[cri.MetricDescriptor], pods: Iterable[cri.PodSandboxMetrics]
) -> str:
    """The runtime's metrics, for /metrics/cadvisor."""
    known = {each.name: (each.help, tuple(each.label_keys)) for each in descriptors}
    samples: dict[tuple[str, int], list[str]] = defaultdict(list)
    labels = functools.cache(_labels)
    for pod in pods:
        for metrics in (pod.metrics, *(each.metrics for each in pod.container_metrics)):
            for metric in metrics:
                if (name := metric.name) in known:
                    text = labels(known[name][1], tuple(metric.label_values))
                    value = metric.value.value + metric.fraction
                    samples[name, metric.metric_type].append(f"{text} {value}")
    return "".join(
        _family(name, "counter" if kind == cri.COUNTER else "gauge", known[name][0], lines)
        for (name, kind), lines in sorted(samples.items())
    )


def machine(facts: Machine) -> str:
    """cAdvisor's metrics of the machine."""
    ids = facts.boot_id, facts.machine_id, facts.machine_id
    labels = _labels(("boot_id", "machine_id", "system_uuid"), ids)
    text = _family("machine_cpu_cores", "gauge", "Logical CPU cores.", [f"{labels} {facts.cpus}"])
    return text + _family(
        "machine_memory_bytes", "gauge", "Installed memory.", [f"{labels} {facts.memory}"]
    )


def kubelet(node: str, pods: int, containers: Mapping[str, int], claims: Iterable[Object]) -> str:
    """Format the kubelet's metrics that are computed on request, for /metrics.

    `containers` counts the containers by state; `claims` are VolumeStats with a `pvcRef`.
    """
    states = (f'{{container_state="{state}"}} {count}' for state, count in containers.items())
    text = _family("kubelet_node_name", "gauge", "Always 1.", [f'{{node="{node}"}} 1'])
    text += _family("kubelet_running_pods", "gauge", "Pods with a ready sandbox.", [f" {pods}"])
    text += _family("kubelet_running_containers", "gauge", "Containers by state.", states)
    keys = ("namespace", "persistentvolumeclaim")
    by_claim = {  # Once, though several pods mount it.
        _labels(keys, (each["pvcRef"]["namespace"], each["pvcRef"]["name"])): each
        for each in claims
    }
    for name, field in _VOLUME_STATS.items():
        samples = (f"{labels} {each[field]}" for labels, each in by_claim.items() if field in each)
        text += _family(
            f"kubelet_volume_stats_{name}",
            "gauge",
            "Statistic of the volume's file system.",
            samples,
        )
    return text


def evictions(counts: Mapping[str, int]) -> str:
    """Format the evictions by signal. The library would add `_total` to upstream's name."""
    samples = (f'{{eviction_signal="{signal}"}} {count}' for signal, count in counts.items())
    return _family("kubelet_evictions", "counter", "Pods that the kubelet has evicted.", samples)


def _labels(keys: tuple[str, ...], values: tuple[str, ...]) -> str:
    pairs = zip(keys, values, strict=False)
    return "{" + ",".join(f'{key}="{value.translate(_ESCAPES)}"' for key, value in pairs) + "}"


def _family(name: str, kind: str, text: str, samples: Iterable[str]) -> str:
    lines = "".join(f"{name}{sample}\n" for sample in samples)
    return f"# HELP {name} {text}\n# TYPE {name} {kind}\n{lines}"
