"""Pods and volume claims keep to the LimitRanges of their namespace, which fill in what is unsaid.

Source: the page "Limit Ranges" and the admission plug-in LimitRanger, whose texts these are.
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

#: What is wrong: (type of the limit, resource, its bound, requests, limits) -> text, or nothing.
#: Claims have no limits, which are None then, and have to say what they request.
Check = Callable[[str, str, Quantity, ResourceList, ResourceList | None], str]

ANNOTATION = "kubernetes.io/limit-ranger"
"""Says at a pod what was filled in."""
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
        for limit_range in self._of(admission):
            set_defaults(admission.obj, limit_range)

    async def validate(self, admission: Admission) -> None:
        if not _is_limited(admission):
            return
        assert admission.obj is not None
        for limit_range in self._of(admission):
            texts = list(dict.fromkeys(violations(admission.kind.kind, admission.obj, limit_range)))
            if texts:
                message = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
                raise admission.forbidden(message)

    def _of(self, admission: Admission) -> list[Object]:
        return sorted(self._ranges.all(admission.namespace), key=meta.name)


def _is_limited(admission: Admission) -> bool:
    """Whether the write may change what the object requests."""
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
    """What a range says against a pod or a claim. Raises ValueError."""
    spec = obj["spec"]
    if kind == _CLAIM:
        requests = resource_lists.parse((spec.get("resources") or {}).get(REQUESTS))
        for limit in _limits(limit_range, _CLAIM):
            yield from _each(limit, "min", _too_little, requests, None)
            yield from _each(limit, "max", _too_much, requests, None)
        return
    for limit in _limits(limit_range, _CONTAINER):
        for container in (*spec["containers"], *(spec.get("initContainers") or ())):
            resources = container.get("resources") or {}
            requests, limits = (
                resource_lists.parse(resources.get(part)) for part in (REQUESTS, LIMITS)
            )
            yield from _violations(limit, requests, limits)
    for limit in _limits(limit_range, _POD):
        requests, limits = (pod_resources.of_pod(spec, part) for part in (REQUESTS, LIMITS))
        yield from _violations(limit, requests, limits)


def _violations(limit: Object, requests: ResourceList, limits: ResourceList) -> Iterator[str]:
    yield from _each(limit, "min", _too_little, requests, limits)
    yield from _each(limit, "max", _too_much, requests, limits)
    yield from _each(limit, "maxLimitRequestRatio", _too_flexible, requests, limits)


def _each(
    limit: Object, field: str, check: Check, requests: ResourceList, limits: ResourceList | None
) -> Iterator[str]:
    for resource, bound in sorted(resource_lists.parse(limit.get(field)).items()):
        if text := check(limit["type"], resource, bound, requests, limits):
            yield text


def _too_little(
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


def _too_much(
    of: str, resource: str, most: Quantity, requests: ResourceList, limits: ResourceList | None
) -> str:
    """`limits` are None for what has none: there the request must be set."""
    rule = f"maximum {resource} usage per {of} is {most}"
    if resource not in (requests if limits is None else limits):
        return f"{rule}.  No {'request' if limits is None else 'limit'} is specified"
    if limits and limits[resource] > most:
        return f"{rule}, but limit is {limits[resource]}"
    if resource in requests and requests[resource] > most:
        return f"{rule}, but request is {requests[resource]}"
    return ""


def _too_flexible(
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


def _limits(limit_range: Object, limit_type: str) -> list[Object]:
    limits = (limit_range.get("spec") or {}).get("limits") or ()
    return [limit for limit in limits if limit.get("type") == limit_type]
