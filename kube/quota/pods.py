"""The quota evaluator for pods."""

from collections.abc import Iterable

from podling.kube import kinds
from podling.kube.objects import meta, pod_resources, pod_state, resource_lists, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import HUGE_PAGES, LIMITS, REQUESTS
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota import scopes
from podling.kube.quota.evaluator import ONE, Evaluator

_COMPUTE = ("cpu", "memory", "ephemeral-storage")
_USED = frozenset({"pods", *_COMPUTE}) | {
    f"{field}.{resource}" for field in (REQUESTS, LIMITS) for resource in _COMPUTE
}
_DEVICE_CLASS = "deviceclass.resource.kubernetes.io/"
_DEMANDED = frozenset(
    {"cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"}
)
"""If a quota limits one of these, every container must specify it. Upstream considers this a
mistake, and keeps it for compatibility.
"""


class PodEvaluator(Evaluator):
    """Computes pods' quota usage. `pods` counts those that have not ended, `count/pods` all of
    them.
    """

    def __init__(self) -> None:
        super().__init__(kinds.POD)

    def uses(self, name: str) -> bool:
        return (
            name in _USED
            or name.removeprefix("requests.").startswith(HUGE_PAGES)
            or (name.startswith("requests.") and _is_foreign(name.removeprefix("requests.")))
        )

    def in_scope(self, expression: Object, obj: Object) -> bool:
        return scopes.selects_pod(expression, obj)

    def is_charged(self, new: Object, old: Object | None, subresource: str) -> bool:
        if old is None:
            return not subresource
        if subresource:
            return subresource == "resize"
        return scopes.is_terminating(new) != scopes.is_terminating(old)

    def missing(self, required: Iterable[str], obj: Object) -> str:
        spec, demanded = obj["spec"], _DEMANDED & set(required)
        if any(pod_resources.pod_level(spec, field) for field in (REQUESTS, LIMITS)):
            return ""
        containers: dict[str, set[str]] = {}
        for container in (*spec["containers"], *(spec.get("initContainers") or ())):
            amounts = container.get("resources") or {}
            said = _named(
                resource_lists.parse(amounts.get(REQUESTS)),
                resource_lists.parse(amounts.get(LIMITS)),
            )
            for resource in demanded - said.keys():
                containers.setdefault(resource, set()).add(container["name"])
        parts = [f"{name} for: {','.join(sorted(containers[name]))}" for name in sorted(containers)]
        return f"must specify {'; '.join(parts)}" if parts else ""

    def usage(self, obj: Object, now: float) -> ResourceList:
        counted = super().usage(obj, now)
        if _has_ended(obj, now):
            return counted
        requests, limits = (pod_resources.charged(obj, field) for field in (REQUESTS, LIMITS))
        return {**counted, "pods": ONE, **_named(requests, limits)}


def _named(requests: ResourceList, limits: ResourceList) -> ResourceList:
    """Return requests and limits under their quota resource names, such as `requests.cpu`."""
    found: ResourceList = {}
    for name, amount in requests.items():
        if name in _COMPUTE or name.startswith(HUGE_PAGES):
            found |= {name: amount, f"requests.{name}": amount}
        elif _is_foreign(name):
            found[f"requests.{name}"] = amount
    return found | {f"limits.{name}": limits[name] for name in _COMPUTE if name in limits}


def _is_foreign(resource: str) -> bool:
    """Return whether `resource` is an extended resource (`example.com/device`) or a device
    class.
    """
    is_native = "/" not in resource or "kubernetes.io/" in resource
    return not is_native or resource.startswith(_DEVICE_CLASS)


def _has_ended(pod: Object, now: float) -> bool:
    """Whether the pod is finished or past its deletion grace period, as on a lost node. It is then
    free.
    """
    if pod_state.is_finished(pod):
        return True
    if not meta.is_deleting(pod):
        return False
    grace = pod["metadata"].get("deletionGracePeriodSeconds") or 0
    return now > timestamps.parse_time(pod["metadata"]["deletionTimestamp"]) + grace
