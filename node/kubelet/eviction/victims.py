"""Chooses the pods to evict, with upstream's messages. Pure. `stats` are Summary PodStats."""

from collections.abc import Iterable, Iterator, Mapping

from podling.kube.objects import meta, quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import LIMITS, REQUESTS
from podling.node.kubelet.planning import admission, pod_spec, resources
from podling.node.kubelet.planning.eviction_thresholds import SIGNALS, Shortage
from podling.node.kubelet.planning.pod_view import Eviction

EVICTED = "Evicted"
STORAGE = "ephemeral-storage"
MIB = 1024 * 1024

_USAGE: Mapping[str, tuple[str, str, int]] = {
    "memory": ("memory", "workingSetBytes", 16 * MIB),
    STORAGE: (STORAGE, "usedBytes", 4 * MIB),
    "inodes": (STORAGE, "inodesUsed", 200),
    "pids": ("process_stats", "process_count", 16),
}
"""For each resource, its place in PodStats and the least usage that is worth an eviction. On a
workstation other programs often cause the shortage, and evicting all pods would not relieve it.
"""


def for_shortage(
    shortage: Shortage, pods: Iterable[Object], stats: Mapping[str, Object]
) -> tuple[Object, Eviction] | None:
    """Return the pod to evict first, ranked by exceeding its request, priority, then the excess."""
    resource = shortage.resource
    part, field, least = _USAGE[resource]

    def used(pod: Object) -> int:
        return int(stats.get(meta.uid(pod), {}).get(part, {}).get(field, 0))

    def rank(pod: Object) -> tuple[bool, int, int]:
        request = resources.of_whole_pod(pod["spec"], REQUESTS, resource)
        excess = used(pod) - request.value()
        return excess <= 0, pod["spec"].get("priority") or 0, -excess

    candidates = [pod for pod in pods if used(pod) >= least and not admission.is_critical(pod)]
    if not candidates:
        return None
    victim = min(candidates, key=rank)
    in_bytes = resource in ("memory", STORAGE)
    message = (
        f"The node was low on resource: {resource}. Threshold quantity: {shortage.threshold}, "
        f"available: {_kibibytes(shortage.available) if in_bytes else shortage.available}. "
    )
    for spec, size in _containers(victim, stats[meta.uid(victim)], resource) if in_bytes else ():
        if size > (request := resources.amount(spec, REQUESTS, resource)).value():
            message += (
                f"Container {spec['name']} was using {_kibibytes(size)}, request is {request}, "
                f"has larger consumption of {resource}. "
            )
    signal = next(name for name, (_, scarce) in SIGNALS.items() if scarce == resource)
    return victim, Eviction(EVICTED, message, shortage.grace, signal=signal)


def has_storage_limit(pod: Object) -> bool:
    limits = (resources.amount(spec, LIMITS, STORAGE) for spec in pod_spec.all_containers(pod))
    return (bool(_size_limits(pod)) or any(limits)) and not admission.is_critical(pod)


def for_storage_limit(pod: Object, stats: Object) -> Eviction | None:
    """The eviction of a pod that exceeds a `sizeLimit` or a limit of `ephemeral-storage`."""
    signal, message = next(_exceeded(pod, stats), ("", ""))
    return Eviction(EVICTED, message, grace=0, disruption=False, signal=signal) if message else None


def _exceeded(pod: Object, stats: Object) -> Iterator[tuple[str, str]]:
    """Yield the signal and the message for each limit that the pod exceeds."""
    size_limits = _size_limits(pod)
    for volume in stats["volume"]:
        limit = size_limits.get(volume["name"])
        if limit and volume["usedBytes"] > limit.value():
            yield (
                "emptydirfs.limit",
                f'Usage of EmptyDir volume "{volume["name"]}" exceeds the limit "{limit}". ',
            )
    limit = resources.of_whole_pod(pod["spec"], LIMITS, STORAGE)
    if limit and stats[STORAGE]["usedBytes"] > limit.value():
        yield (
            "ephemeralpodfs.limit",
            f"Pod ephemeral local storage usage exceeds the total limit of containers {limit}. ",
        )
    for spec, size in _containers(pod, stats, STORAGE):
        limit = resources.amount(spec, LIMITS, STORAGE)
        if limit and size > limit.value():
            yield (
                "ephemeralcontainerfs.limit",
                f'Container {spec["name"]} exceeded its local ephemeral storage limit "{limit}". ',
            )


def _size_limits(pod: Object) -> dict[str, quantity.Quantity]:
    return {
        volume["name"]: quantity.parse(limit)
        for volume in pod["spec"].get("volumes") or ()
        if (limit := (volume.get("emptyDir") or {}).get("sizeLimit"))
    }


def _containers(pod: Object, stats: Object, resource: str) -> Iterator[tuple[Object, int]]:
    """The spec of each running container, with its bytes of memory or of storage."""
    for each in stats["containers"]:
        spec = pod_spec.container(pod, each["name"]) or {"name": each["name"]}
        if resource == STORAGE:
            yield spec, each["rootfs"]["usedBytes"] + each["logs"]["usedBytes"]
        else:
            yield spec, each["memory"]["workingSetBytes"]


def _kibibytes(size: int) -> str:
    return quantity.canonical(f"{size // 1024}Ki")
