"""Builds the kubelet's Summary (stats.k8s.io/v1alpha1) from CRI statistics. Pure.

Several nodes may share a machine, so a node's usage is that of its node process and its pods, while
the available amounts are the machine's.
"""

from collections.abc import Iterable, Mapping, Sequence

from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from podling.node.cripb import api_pb2 as cri

NANO = 10**9
_MEMORY = ("usageBytes", "workingSetBytes", "rssBytes")


class CpuRates:
    """Turns the CPU counters of successive measurements into rates."""

    def __init__(self) -> None:
        self._counters: dict[str, int] = {}
        self.time = 0.0
        """The time of the last measurement."""
        self._total = 0
        """The node's cumulative CPU time in nanoseconds, which does not drop when pods are
        removed.
        """

    def add_to(self, summary: Object, now: float) -> None:
        """Add `usageNanoCores`, the node's CPU usage, and the rates' `windowSeconds` to a
        Summary.
        """
        before, self._counters = self._counters, {}
        window, self.time = max(now - self.time, 1e-3), now

        def spent(key: str, cpu: Object) -> int:
            counter: int = cpu["usageCoreNanoSeconds"]
            self._counters[key] = counter
            # Without cgroups, an orphan that ends takes its time with it.
            difference = max(0, counter - before.get(key, 0))
            cpu["usageNanoCores"] = round(difference / window)
            return difference

        of_node = spent("", summary["node"]["systemContainers"][0]["cpu"])
        for pod in summary["pods"]:
            uid = pod["podRef"]["uid"]
            of_node += spent(f"{uid} {pod['startTime']}", pod["cpu"])
            for each in pod["containers"]:
                spent(f"{uid} {each['name']} {each['startTime']}", each["cpu"])
        self._total += of_node
        summary["windowSeconds"] = round(window, 3)
        summary["node"]["cpu"] = {
            "time": format_time(now),
            "usageNanoCores": round(of_node / window),
            "usageCoreNanoSeconds": self._total,
        }


def node(machine: Object, pods: Sequence[Object]) -> Object:
    """Return NodeStats: `machine` with the summed memory of its system containers and the pods."""
    parts = [each["memory"] for each in (*machine["systemContainers"], *pods)]
    return machine | {"memory": machine["memory"] | _sums(parts, _MEMORY)}


def pod(stats: cri.PodSandboxStats, started: Mapping[str, float]) -> Object:
    """Return PodStats, without the files that the kubelet measures itself.

    `started` has the start times by sandbox or container ID.
    """
    metadata, linux = stats.attributes.metadata, stats.linux
    containers = [_container(each, started) for each in linux.containers]
    found: Object = {
        "podRef": {"name": metadata.name, "namespace": metadata.namespace, "uid": metadata.uid},
        "startTime": format_time(started.get(stats.attributes.id, 0)),
        "containers": containers,
        "cpu": _cpu(linux.cpu),
        "memory": _memory(linux.memory),
        "process_stats": {"process_count": linux.process.process_count.value},
    }
    if containers and not linux.HasField("cpu"):  # The runtime has no cgroup for the pod.
        for kind, fields in (("cpu", ("usageCoreNanoSeconds",)), ("memory", _MEMORY)):
            parts = [each[kind] for each in containers]
            found[kind] = {"time": parts[0]["time"], **_sums(parts, fields)}
    if linux.HasField("network"):
        network = linux.network
        interfaces = [_interface(i) for i in (network.default_interface, *network.interfaces)]
        found["network"] = {"time": _time(network.timestamp), "interfaces": interfaces}
        found["network"] |= interfaces[0]
    return found


def add_ephemeral_storage(stats: Object, in_memory: Iterable[str]) -> None:
    """Add a pod's total for writable layers, logs and volumes, except the volumes `in_memory`."""
    skipped = set(in_memory)
    parts = [each[kind] for each in stats["containers"] for kind in ("rootfs", "logs")]
    parts += [each for each in stats["volume"] if each["name"] not in skipped]
    stats["ephemeral-storage"] = _sums(parts, ("usedBytes", "inodesUsed"))


def _container(stats: cri.ContainerStats, started: Mapping[str, float]) -> Object:
    return {
        "name": stats.attributes.metadata.name,
        "startTime": format_time(started.get(stats.attributes.id, 0)),
        "cpu": _cpu(stats.cpu),
        "memory": _memory(stats.memory),
        "rootfs": {
            "usedBytes": stats.writable_layer.used_bytes.value,
            "inodesUsed": stats.writable_layer.inodes_used.value,
        },
    }


def _cpu(used: cri.CpuUsage) -> Object:
    return {
        "time": _time(used.timestamp),
        "usageCoreNanoSeconds": used.usage_core_nano_seconds.value,
    }


def _memory(used: cri.MemoryUsage) -> Object:
    limited = used.HasField("available_bytes")
    return {
        "time": _time(used.timestamp),
        **({"availableBytes": used.available_bytes.value} if limited else {}),
        "usageBytes": used.usage_bytes.value,
        "workingSetBytes": used.working_set_bytes.value,
        "rssBytes": used.rss_bytes.value,
        "pageFaults": used.page_faults.value,
        "majorPageFaults": used.major_page_faults.value,
    }


def _interface(used: cri.NetworkInterfaceUsage) -> Object:
    return {
        "name": used.name,
        "rxBytes": used.rx_bytes.value,
        "rxErrors": used.rx_errors.value,
        "txBytes": used.tx_bytes.value,
        "txErrors": used.tx_errors.value,
    }


def _sums(parts: Sequence[Object], fields: Iterable[str]) -> dict[str, int]:
    return {field: sum(part[field] for part in parts) for field in fields}


def _time(nanoseconds: int) -> str:
    return format_time(nanoseconds / NANO)
