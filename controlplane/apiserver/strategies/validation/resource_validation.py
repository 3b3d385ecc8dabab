"""Validation of resource names and amounts: of containers, quotas and limits.

Source: kube-apiserver's `ValidateContainerResourceRequirements` and its helpers, texts included.
"""

from collections.abc import Callable, Collection
from typing import Any

from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import NOT_NEGATIVE
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube.objects import names, pod_resources, quantity
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import NANO, ZERO, Quantity

CONTAINER_RESOURCES = frozenset({"cpu", "memory", "ephemeral-storage"})
_OBJECT_COUNTS = frozenset(
    {
        "pods", "resourcequotas", "services", "replicationcontrollers", "secrets", "configmaps",
        "persistentvolumeclaims", "services.nodeports", "services.loadbalancers",
    }
)  # fmt: skip
QUOTA_RESOURCES = (
    CONTAINER_RESOURCES
    | _OBJECT_COUNTS
    | {f"{part}.{resource}" for part in ("requests", "limits") for resource in CONTAINER_RESOURCES}
    | {"requests.storage"}
)
_STANDARD = QUOTA_RESOURCES | {"storage"}
_HUGE_PAGES = "hugepages-"
_NATIVE = "kubernetes.io/"

#: Validates a resource name at a field path and returns the errors.
NameRule = Callable[[str, str], list[FieldError]]


def validate_resources(
    resources: Object, path: str, claims: Collection[str] = ()
) -> list[FieldError]:
    """Validate a ResourceRequirements; `claims` are the names of the pod's resource claims."""
    errors: list[FieldError] = []
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    for field, amounts in (("limits", limits), ("requests", requests)):
        errors += validate_amounts(amounts, f"{path}.{field}", container_resource)
        for resource, amount in amounts.items():
            errors += _validate_pages(resource, amount, f"{path}.{field}[{resource}]")
    for resource, request in requests.items():
        errors += _validate_request(resource, request, limits.get(resource), path)
    named = {*limits, *requests}
    if any(map(_is_huge_page, named)) and not named & {"cpu", "memory"}:
        errors.append(FieldError.forbidden(path, "HugePages require cpu or memory"))
    return errors + _validate_claims(resources.get("claims") or (), f"{path}.claims", claims)


def validate_pod_level_resources(spec: Object, path: str) -> list[FieldError]:
    """Validate `spec.resources`, at `path`, and check that it covers the containers' resources."""
    own = {field: spec["resources"].get(field) or {} for field in ("limits", "requests")}
    errors = validate_resources(own, path)
    for field, amounts in own.items():
        summed = pod_resources.total(spec, field)
        for name, amount in amounts.items():
            where, needed = f"{path}.{field}[{name}]", summed.get(name)
            if name not in ("cpu", "memory") and not _is_huge_page(name):
                errors.append(FieldError.not_supported(where, name, ("cpu", _HUGE_PAGES, "memory")))
            elif (
                needed and needed > parsed(amount) and (field == "requests" or _is_huge_page(name))
            ):
                text = f"must be greater than or equal to aggregate container {field} of {needed}"
                errors.append(FieldError.invalid(where, amount, text))
    for index, container in enumerate(spec.get("containers") or ()):
        for name, amount in (value_at(container, "resources.limits") or {}).items():
            if parsed(amount) > parsed(limit := own["limits"].get(name, amount)):
                where = f"{path}.containers[{index}][{name}].limits"
                text = f"must be less than or equal to pod limits of {limit}"
                errors.append(FieldError.invalid(where, amount, text))
    return errors


def validate_amounts(amounts: Object, path: str, name_rule: NameRule) -> list[FieldError]:
    """Validate a map from resource names to quantities."""
    errors: list[FieldError] = []
    for resource, amount in amounts.items():
        where = f"{path}[{resource}]"
        errors += [*name_rule(resource, where), *validate_amount(resource, amount, where)]
    return errors


def validate_amount(resource: str, amount: Any, path: str) -> list[FieldError]:
    """Validate the amount of a resource, which is a whole number for those that are counted."""
    errors = validate_quantity(amount, path)
    if _is_counted(resource) and parsed(amount).nanos % NANO:
        errors.append(FieldError.invalid(path, amount, "must be an integer"))
    return errors


def validate_quantity(amount: Any, path: str) -> list[FieldError]:
    """Validate that a value is a non-negative quantity."""
    try:
        found = quantity.parse(amount)
    except ValueError as error:
        return [FieldError.invalid(path, amount, str(error))]
    return [FieldError.invalid(path, str(amount), NOT_NEGATIVE)] if found.nanos < 0 else []


def parsed(amount: Any) -> Quantity:
    """Parse a quantity. An invalid one becomes zero, since `validate_quantity` reports it."""
    try:
        return quantity.parse(amount)
    except ValueError:
        return ZERO


def any_resource(resource: str, path: str) -> list[FieldError]:
    """Validate a resource name, which must be standard or fully qualified."""
    texts = names.qualified_name_errors(resource)
    if not texts and "/" not in resource and not _is_standard(resource, _STANDARD):
        texts = ["must be a standard resource type or fully qualified"]
    return [FieldError.invalid(path, resource, text) for text in texts]


def container_resource(resource: str, path: str) -> list[FieldError]:
    """Validate the name of a resource that a container requests."""
    errors, text = any_resource(resource, path), ""
    if "/" not in resource:
        if resource not in CONTAINER_RESOURCES and not _is_huge_page(resource):
            text = "must be a standard resource for containers"
    elif _NATIVE not in resource and not _is_extended(resource):
        text = "doesn't follow extended resource name standard"
    return [*errors, FieldError.invalid(path, resource, text)] if text else errors


def quota_resource(resource: str, path: str) -> list[FieldError]:
    """Validate the name of a resource that a ResourceQuota limits."""
    errors = any_resource(resource, path)
    if "/" not in resource and not _is_standard(resource, QUOTA_RESOURCES):
        text = "must be a standard resource for quota"
        errors.append(FieldError.invalid(path, resource, text))
    return errors


def allows_overcommit(resource: str) -> bool:
    """Whether a limit may be above the request."""
    return ("/" not in resource or _NATIVE in resource) and not _is_huge_page(resource)


def _is_standard(resource: str, known: Collection[str]) -> bool:
    return resource in known or _is_huge_page(resource.removeprefix("requests."))


def _is_huge_page(resource: str) -> bool:
    return resource.startswith(_HUGE_PAGES)


def _is_extended(resource: str) -> bool:
    """Return whether a resource is an extended one, such as `example.com/device`."""
    if "/" not in resource or _NATIVE in resource or resource.startswith("requests."):
        return False
    return not names.qualified_name_errors(f"requests.{resource}")


def _is_counted(resource: str) -> bool:
    return resource in _OBJECT_COUNTS or _is_extended(resource)


def _validate_request(resource: str, request: Any, limit: Any, path: str) -> list[FieldError]:
    if limit is None:
        if allows_overcommit(resource):
            return []
        text = "Limit must be set for non overcommitable resources"
        return [FieldError.required(f"{path}.limits", text)]
    if not allows_overcommit(resource) and parsed(request) != parsed(limit):
        text = f"must be equal to {resource} limit of {limit}"
    elif parsed(request) > parsed(limit):
        text = f"must be less than or equal to {resource} limit of {limit}"
    else:
        return []
    return [FieldError.invalid(f"{path}.requests", str(request), text)]


def _validate_pages(resource: str, amount: Any, path: str) -> list[FieldError]:
    if not _is_huge_page(resource):
        return []
    size, total = parsed(resource.removeprefix(_HUGE_PAGES)), parsed(amount)
    if size and total.nanos >= 0 and total.nanos % size.nanos == 0:
        return []
    text = f"{amount} is not positive integer multiple of {resource}"
    return [FieldError.invalid(path, str(amount), text)]


def _validate_claims(
    claims: Collection[Object], path: str, known: Collection[str]
) -> list[FieldError]:
    """Validate a container's references to the pod's resource claims, or to their requests."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    for index, claim in enumerate(claims):
        where, name, request = f"{path}[{index}]", claim.get("name"), claim.get("request")
        if not name:
            errors.append(FieldError.required(where))
            continue
        if request:
            errors += values_validation.dns_label(request, f"{where}.request")
        key = f"{name}/{request}" if request else name
        overlaps = not request and any(one.startswith(f"{name}/") for one in seen)
        if name in seen or key in seen or overlaps:
            errors.append(FieldError.duplicate(where, name if name in seen else key))
        seen.add(key)
        if name not in known:
            listed = f": {', '.join(sorted(known))}" if known else " which is empty"
            text = f"must be one of the names in pod.spec.resourceClaims{listed}"
            errors.append(FieldError.not_found(where, name, text))
    return errors
