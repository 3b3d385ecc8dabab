"""ResourceClaim, ResourceClaimTemplate and DeviceClass (API group resource.k8s.io/v1)."""

from collections.abc import Iterator

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.dynamic_resources.device_rules import (
    BINDING_CONDITIONS,
    CONFIGURATION,
    MAX_CONFIGS,
    SELECTORS,
    full_name,
    label,
    pool_name,
    toleration,
)
from podling.controlplane.apiserver.strategies.storage.persistent_volume_sources import driver_name
from podling.controlplane.apiserver.strategies.validation.affinity_validation import (
    validate_node_selector,
)
from podling.controlplane.apiserver.strategies.validation.condition_rules import conditions
from podling.controlplane.apiserver.strategies.validation.ip_validation import parse_network
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    IMMUTABLE,
    validate_claim_template_metadata,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    one_of,
    required,
    same,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    at_most,
    longest,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill_zero, items
from podling.kube.objects.meta import Object

ALL, EXACT_COUNT = "All", "ExactCount"
MAX_REQUESTS = MAX_CONSTRAINTS = 32
MAX_ALTERNATIVES = 8
MAX_CONSUMERS = 256

_ONE_KIND = "exactly one of `exactly` or `firstAvailable` is required"
_NO_REQUEST = (
    "must be the name of a request in the claim or the name of a request and a subrequest "
    "separated by '/'"
)


def _validate_count(request: Object, path: str) -> list[FieldError]:
    mode, count = request.get("allocationMode"), request.get("count") or 0
    if mode == ALL and count:
        detail = f"must not be specified when allocationMode is '{mode}'"
    elif mode == EXACT_COUNT and count <= 0:
        detail = "must be greater than zero"
    elif mode not in (ALL, EXACT_COUNT):
        return [FieldError.not_supported(f"{path}.allocationMode", mode, (ALL, EXACT_COUNT))]
    else:
        return []
    return [FieldError.invalid(f"{path}.count", count, detail)]


_DEVICES = (
    required_value("deviceClassName", text(names.dns_subdomain_errors)),
    *SELECTORS,
    _validate_count,
    each("tolerations", toleration),
)


def _name(request: Object, path: str) -> list[FieldError]:
    return label(request.get("name") or "", f"{path}.name")


def _validate_request(request: Object, path: str) -> list[FieldError]:
    errors = _name(request, path)
    exactly, alternatives = request.get("exactly"), request.get("firstAvailable")
    if exactly is not None and alternatives:
        detail = f"{_ONE_KIND}, but multiple fields are set"
        return [*errors, FieldError.invalid(path, None, detail)]
    if exactly is not None:
        return errors + check(_DEVICES, exactly, f"{path}.exactly")
    if not alternatives:
        return [*errors, FieldError.required(path, _ONE_KIND)]
    rules = (
        value("firstAvailable", at_most(MAX_ALTERNATIVES)),
        each("firstAvailable", _name, *_DEVICES),
        unique("firstAvailable", "name", at_key=False),
    )
    return errors + check(rules, request, path)


def _request_names(claim: Object) -> Iterator[str]:
    """Yield the names of a claim's requests, and `request/subrequest` for their alternatives."""
    for request in items(claim, "requests"):
        yield request.get("name") or ""
        for alternative in items(request, "firstAvailable"):
            yield f"{request.get('name')}/{alternative.get('name')}"


def _validate_constraint(constraint: Object, path: str) -> list[FieldError]:
    fields = [field for field in ("matchAttribute", "distinctAttribute") if constraint.get(field)]
    if fields:
        return full_name(constraint[fields[0]], f"{path}.{fields[0]}")
    detail = (
        'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields '
        "are set"
    )
    return [FieldError.required(path, detail)]


def validate_claim(spec: Object, path: str) -> list[FieldError]:
    """Validate a ResourceClaimSpec."""
    claim, path = spec.get("devices") or {}, f"{path}.devices"
    known = frozenset(_request_names(claim))

    def references(part: Object, where: str) -> list[FieldError]:
        return [
            FieldError.invalid(f"{where}.requests[{index}]", name, _NO_REQUEST)
            for index, name in enumerate(part.get("requests") or ())
            if name not in known
        ]

    rules = (
        value("requests", at_most(MAX_REQUESTS)),
        each("requests", _validate_request),
        unique("requests", "name", at_key=False),
        value("constraints", at_most(MAX_CONSTRAINTS)),
        each("constraints", references, unique("requests"), _validate_constraint),
        value("config", at_most(MAX_CONFIGS)),
        each("config", references, unique("requests"), *CONFIGURATION),
    )
    return check(rules, claim, path)


def default_claim(spec: Object) -> None:
    for request in items(spec.get("devices") or {}, "requests"):
        exactly = request.get("exactly")
        for requested in (
            *([] if exactly is None else [exactly]),
            *items(request, "firstAvailable"),
        ):
            fill_zero(requested, "allocationMode", EXACT_COUNT)
            if requested["allocationMode"] == EXACT_COUNT:
                fill_zero(requested, "count", 1)
            for tolerated in items(requested, "tolerations"):
                fill_zero(tolerated, "operator", "Equal")


_RESULT = (
    required_value("driver", driver_name),
    required_value("pool", pool_name),
    lambda result, path: label(result.get("device") or "", f"{path}.device"),
)
_DEVICE_ID = ("driver", "pool", "device", "shareID")


def _interface_address_errors(address: str) -> list[str]:
    detail = "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"
    return [] if parse_network(address) else [detail]


_NETWORK = (
    value("interfaceName", longest(256)),
    value("hardwareAddress", longest(128)),
    value("ips", at_most(16)),
    values("ips", text(_interface_address_errors)),
    unique("ips"),
)


def _validate_status_references(claim: Object) -> list[FieldError]:
    """Check that an allocation refers to the claim's requests, and device statuses to its
    devices.
    """
    known = frozenset(_request_names(value_at(claim, "spec.devices") or {}))
    results = value_at(claim, "status.allocation.devices.results") or ()
    allocated = {tuple(map(result.get, _DEVICE_ID)) for result in results}
    reported: set[tuple[object, ...]] = set()
    request = text(lambda name: [] if name in known else [_NO_REQUEST])

    def is_allocated(device: Object, path: str) -> list[FieldError]:
        found = tuple(map(device.get, _DEVICE_ID))
        shown = "/".join(filter(None, found))
        if found in reported:
            return [FieldError.duplicate(f"{path}.deviceID", shown)]
        reported.add(found)
        if found in allocated:
            return []
        return [FieldError.invalid(path, shown, "must be an allocated device in the claim")]

    rules = (
        each("allocation.devices.results", required_value("request", request)),
        each("allocation.devices.config", values("requests", request)),
        each("devices", is_allocated),
    )
    return check(rules, claim.get("status"), "status")


class ResourceClaimStrategy(DeclaredStrategy):
    has_status = True
    status_metadata = ()
    immutable = ("spec",)
    rules = (lambda obj, path: validate_claim(obj.get("spec") or {}, "spec"),)
    status_rules = (
        value("reservedFor", at_most(MAX_CONSUMERS)),
        each("reservedFor", required("resource"), required("name"), required("uid")),
        unique("reservedFor", "uid", at_key=False),
        each("allocation.devices.results", *_RESULT, *BINDING_CONDITIONS),
        each(
            "allocation.devices.config",
            one_of("source", "FromClaim", "FromClass"),
            unique("requests"),
            *CONFIGURATION,
        ),
        value("allocation.nodeSelector", validate_node_selector),
        each("devices", *_RESULT, conditions("conditions"), under("networkData", *_NETWORK)),
    )

    def default(self, obj: Object) -> None:
        default_claim(obj.get("spec") or {})

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """Validate the status. An allocation can be removed as a whole, but not modified."""
        errors, path = super().validate_status(new, old), "status.reservedFor"
        errors += _validate_status_references(new)
        before, after = value_at(old, "status.allocation"), value_at(new, "status.allocation")
        if before is not None and after is not None and not same(after, before):
            errors.append(FieldError.invalid("status.allocation", after, IMMUTABLE))
        reserved = value_at(new, path) or []
        if reserved and after is None:
            detail = "may not be specified when `allocated` is not set"
            errors.append(FieldError.forbidden(path, detail))
        elif meta.is_deleting(new) and any(
            consumer not in (value_at(old, path) or ()) for consumer in reserved
        ):
            detail = (
                "new entries may not be added while `deallocationRequested` or "
                "`deletionTimestamp` are set"
            )
            errors.append(FieldError.forbidden(path, detail))
        return errors


def _validate_template(obj: Object, path: str) -> list[FieldError]:
    template = obj.get("spec") or {}
    return [
        *validate_claim_template_metadata(template, "spec"),
        *validate_claim(template.get("spec") or {}, "spec.spec"),
    ]


class ResourceClaimTemplateStrategy(DeclaredStrategy):
    immutable = ("spec",)
    rules = (_validate_template,)

    def default(self, obj: Object) -> None:
        default_claim(value_at(obj, "spec.spec") or {})


def _extended_resource(name: str, path: str) -> list[FieldError]:
    domain, slash, _ = name.partition("/")
    is_own = domain == "kubernetes.io" or domain.endswith(".kubernetes.io")
    if slash and not is_own and not name.startswith("requests."):
        return (
            []
            if not names.qualified_name_errors(f"requests.{name}")
            else _extended_name_error(name, path)
        )
    return _extended_name_error(name, path)


def _extended_name_error(name: str, path: str) -> list[FieldError]:
    return [FieldError.invalid(path, name, "must be a valid extended resource name")]


class DeviceClassStrategy(DeclaredStrategy):
    has_generation = True
    rules = (
        under(
            "spec",
            *SELECTORS,
            value("config", at_most(MAX_CONFIGS)),
            each("config", *CONFIGURATION),
            value("extendedResourceName", _extended_resource),
        ),
    )
