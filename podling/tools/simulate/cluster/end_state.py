"""Reduces a cluster's objects to facts that must be equal in every run of a scenario. No I/O.

UIDs, times, addresses, generated names and the choice of nodes differ between runs and are left
out.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from podling.kube.objects import meta
from podling.kube.objects.endpoint_slices import TRIGGER_TIME
from podling.kube.objects.meta import Object

IGNORED = frozenset(
    {
        "managedFields",
        "generation",
        "observedGeneration",
        "allocatable",
        "lastScaleTime",
        TRIGGER_TIME,
    }
)
"""Fields that are not compared, including everything nested in them."""
COMPARED_TEXTS = frozenset({
    "completedIndexes", "currentRevision", "deployment.kubernetes.io/revision", "effect",
    "failedIndexes", "finalizers", "image", "key", "kind", "lastScheduleTime", "phase", "pods",
    "resources", "status", "storage", "type", "updateRevision",
})  # fmt: skip
"""String fields whose values are compared. Other string fields are only compared by presence."""


def identity(obj: Object) -> str:
    """Return an object's kind and key without the random part of its name: `Pod default/web-*`."""
    name = meta.name(obj)
    if obj["kind"] == "ResourceClaim" and meta.controller_of(obj):
        name = "of a pod"
    elif prefix := meta.metadata(obj).get("generateName"):
        is_ordinal = (meta.controller_of(obj) or {}).get("kind") == "StatefulSet"
        name = name if is_ordinal else f"{prefix}*"
    elif obj["kind"] == "PersistentVolume" and name.startswith("pvc-"):
        name = f"of {obj['spec']['claimRef']['name']}"
    elif obj["kind"] == "IPAddress":
        name = f"of {obj['spec']['parentRef']['name']}"
    return f"{obj['kind']} {meta.join_key(meta.namespace(obj), name)}"


def facts(objects: Iterable[Object]) -> Counter[str]:
    """Return one line per compared field, such as `Job default/work .status.succeeded=6`."""
    return Counter(line for obj in objects for line in _lines(f"{identity(obj)} ", "", obj))


def _lines(path: str, field: str, value: object) -> Iterator[str]:
    if isinstance(value, dict):
        if field == "conditions" and "type" in value:
            if value["type"] != "ScaledToZero":  # Like `lastScaleTime`, a kill may lose it.
                yield f"{path}.{value['type']}={value['status']}"
            return
        for name, inner in value.items():
            if name not in IGNORED:
                yield from _lines(f"{path}.{name}", name, inner)
    elif isinstance(value, list):
        for item in value:
            yield from _lines(path, field, item)
    elif isinstance(value, str) and field not in COMPARED_TEXTS:
        yield path
    else:
        yield f"{path}={value}"
