"""The LimitRanger admission plugin.

It fills in default requests and limits, and checks pods and PersistentVolumeClaims against the
LimitRanges of their namespace. Source: the Kubernetes page "Limit Ranges"; the error texts are
upstream's.
"""

from collections.abc import Callable, Iterator

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD
from podling.kube.objects import meta, pod_resources, resource_lists
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import LIMITS, REQUESTS
from podling.kube.objects.quantity import Quantity
from podling.kube.objects.resource_lists import ResourceList

#: A check: (limit type, resource, bound, requests, limits) -> the violation text, if any.
#: For claims, `limits` is None, and a request is required.
Check = Callable[[str, str, Quantity, ResourceList, ResourceList | None], str]

ANNOTATION = "kubernetes.io/limit-ranger"
"""The pod annotation that lists the defaults that were filled in."""
_CONTAINER, _POD, _CLAIM = "Container", "Pod", "PersistentVolumeClaim"


class LimitRanger:
    """Applies every LimitRange of the namespace."""

    applies_to = (POD, PERSISTENT_VOLUME_CLAIM)
    operations = (CREATE, UPDATE)

    def __init__(self, ranges: Existing) -> None:
        self._ranges = ranges

    async def mutate(self, admission: Admission) -> None:
        if admission.kind != POD or not _is_limited(admission):
            return
        assert admission.obj is not None
        for limit_range in self._ranges_for(admission):
            set_defaults(admission.obj, limit_range)

    async def validate(self, admission: Admission) -> None:
        if not _is_limited(admission):
            return
        assert admission.obj is not None
        for limit_range in self._ranges_for(admission):
            texts = list(dict.fromkeys(violations(admission.kind.kind, admission.obj, limit_range)))
            if texts:
                message = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
                raise admission.forbidden(message)

    def _ranges_for(self, admission: Admission) -> list[Object]:
        return sorted(self._ranges.all(admission.namespace), key=meta.name)


def _is_limited(admission: Admission) -> bool:
    """Return whether the write may change the resources that the object requests."""
    if admission.old and meta.is_deleting(admission.old):
        return False
    if admission.kind == POD:
        created = admission.operation == CREATE and not admission.subresource
        return created or admission.subresource == "resize"
    return admission.kind == PERSISTENT_VOLUME_CLAIM and not admission.subresource


def set_defaults(pod: Object, limit_range: Object) -> None:
    """Set the defaults of containers, and record them in an annotation."""
    defaults: dict[str, Object] = {REQUESTS: {}, LIMITS: {}}
    for limit in _limits(limit_range, _CONTAINER):
        defaults[REQUESTS] |= limit.get("defaultRequest") or {}
        defaults[LIMITS] |= limit.get("default") or {}
    spec, notes = pod["spec"], []
    for called, field in (("container", "containers"), ("init container", "initContainers")):
        for container in spec.get(field) or ():
            resources = container.get("resources") or {}
            for part, amounts in defaults.items():
                given = resources.get(part) or {}
                if added := sorted(amounts.keys() - given.keys()):
                    resources[part] = {**amounts, **given}
                    names = f"{', '.join(added)} {part.removesuffix('s')}"
                    notes.append(f"{names} for {called} {container['name']}")
            container["resources"] = resources
    if notes:
        annotations = pod["metadata"].get("annotations") or {}
        text = f"LimitRanger plugin set: {'; '.join(notes)}"
        pod["metadata"]["annotations"] = {**annotations, ANNOTATION: text}


def violations(kind: str, obj: Object, limit_range: Object) -> Iterator[str]:
    """Yield a message for each way in which a pod or claim violates a LimitRange.

    Raises ValueError.
    """
    spec = obj["spec"]
    if kind == _CLAIM:
        requests = resource_lists.parse((spec.get("resources") or {}).get(REQUESTS))
        for limit in _limits(limit_range, _CLAIM):
            yield from _check_each(limit, "min", _min_violation, requests, None)
            yield from _check_each(limit, "max", _max_violation, requests, None)
        return
    for limit in _limits(limit_range, _CONTAINER, _POD):
        if limit["type"] == _POD:
            requests, limits = (pod_resources.of_pod(spec, part) for part in (REQUESTS, LIMITS))
            yield from _violations(limit, requests, limits)
            continue
        for container in (*spec["containers"], *(spec.get("initContainers") or ())):
            resources = container.get("resources") or {}
            requests, limits = (
                resource_lists.parse(resources.get(part)) for part in (REQUESTS, LIMITS)
            )
            yield from _violations(limit, requests, limits)


def _violations(limit: Object, requests: ResourceList, limits: ResourceList) -> Iterator[str]:
    yield from _check_each(limit, "min", _min_violation, requests, limits)
    yield from _check_each(limit, "max", _max_violation, requests, limits)
    yield from _check_each(limit, "maxLimitRequestRatio", _ratio_violation, requests, limits)


def _check_each(
    limit: Object, field: str, check: Check, requests: ResourceList, limits: ResourceList | None
) -> Iterator[str]:
    for resource, bound in sorted(resource_lists.parse(limit.get(field)).items()):
        if text := check(limit["type"], resource, bound, requests, limits):
            yield text


def _min_violation(
    of: str, resource: str, least: Quantity, requests: ResourceList, limits: ResourceList | None
) -> str:
    rule = f"minimum {resource} usage per {of} is {least}"
    if resource not in requests:
        return f"{rule}.  No request is specified"
    if requests[resource] < least:
        return f"{rule}, but request is {requests[resource]}"
    if limits and resource in limits and limits[resource] < least:
        return f"{rule}, but limit is {limits[resource]}"
    return ""


def _max_violation(
    of: str, resource: str, most: Quantity, requests: ResourceList, limits: ResourceList | None
) -> str:
    """Check a maximum. `limits` is None for claims, which must then set a request instead."""
    rule = f"maximum {resource} usage per {of} is {most}"
    if resource not in (requests if limits is None else limits):
        return f"{rule}.  No {'request' if limits is None else 'limit'} is specified"
    if limits and limits[resource] > most:
        return f"{rule}, but limit is {limits[resource]}"
    if resource in requests and requests[resource] > most:
        return f"{rule}, but request is {requests[resource]}"
    return ""


def _ratio_violation(
    of: str, resource: str, most: Quantity, requests: ResourceList, limits: ResourceList | None
) -> str:
    rule = f"{resource} max limit to request ratio per {of} is {most}"
    request, limit = requests.get(resource), (limits or {}).get(resource)
    if not request:
        return f"{rule}, but no request is specified or request is 0"
    if not limit:
        return f"{rule}, but no limit is specified or limit is 0"
    if limit.nanos * 10**9 <= most.nanos * request.nanos:
        return ""
    return f"{rule}, but provided ratio is {limit.nanos / request.nanos:f}"


def _limits(limit_range: Object, *types: str) -> list[Object]:
    limits = (limit_range.get("spec") or {}).get("limits") or ()
    return [limit for limit in limits if limit.get("type") in types]
