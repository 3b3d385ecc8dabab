"""ResourceSlice and DeviceTaintRule (API group resource.k8s.io/v1)."""

import re
from typing import Any

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.dynamic_resources.device_capacity_validation import (
    validate_request_policy,
)
from podling.controlplane.apiserver.strategies.dynamic_resources.device_rules import (
    BINDING_CONDITIONS,
    TAINT,
    label,
    pool_name,
    qualified_name,
)
from podling.controlplane.apiserver.strategies.storage.persistent_volume_sources import driver_name
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.affinity_validation import (
    validate_node_selector,
)
from podling.controlplane.apiserver.strategies.validation.condition_rules import conditions
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    at_most,
    longest,
    required_value,
    text,
    unique,
    unless_empty,
    value,
)
from podling.kube.objects import names, timestamps
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, items
from podling.kube.objects.meta import Object

MAX_DEVICES, MAX_RICH_DEVICES = 128, 64
"""The most devices in a slice; the lower limit applies if they have taints or use counters."""
MAX_TAINTS = 16
MAX_ATTRIBUTES = 32
MAX_COUNTER_SETS = 8
MAX_VALUE = 64
WHERE = ("nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection")
ATTRIBUTES = ("bool", "int", "string", "version")

_SEMVER = re.compile(
    r"(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)"
    r"(-(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(\.(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*)?"
    r"(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?",
    re.ASCII,
)


def _version(found: str, path: str) -> list[FieldError]:
    if _SEMVER.fullmatch(found):
        return []
    detail = "must be a string compatible with semver.org spec 2.0.0"
    return [FieldError.invalid(path, found, detail)]


def _validate_attribute(attribute: Object, path: str) -> list[FieldError]:
    given = [field for field in ATTRIBUTES if attribute.get(field) is not None]
    if len(given) != 1:
        shown: Any = attribute if given else ""
        return [FieldError.invalid(path, shown, "exactly one value must be specified")]
    rules = (
        value("string", longest(MAX_VALUE)),
        value("version", _version, longest(MAX_VALUE)),
    )
    return check(rules, attribute, path)


def _validate_device(device: Object, path: str) -> list[FieldError]:
    errors = label(device.get("name") or "", f"{path}.name")
    attributes, capacity = device.get("attributes") or {}, device.get("capacity") or {}
    if (count := len(attributes) + len(capacity)) > MAX_ATTRIBUTES:
        detail = f"the total number of attributes and capacities must not exceed {MAX_ATTRIBUTES}"
        errors.append(FieldError.invalid(path, count, detail))
    for name, attribute in attributes.items():
        errors += qualified_name(name, f"{path}.attributes")
        errors += _validate_attribute(attribute, f"{path}.attributes[{name}]")
    for name, amount in capacity.items():
        errors += qualified_name(name, f"{path}.capacity")
        where = f"{path}.capacity[{name}].requestPolicy"
        errors += validate_request_policy(amount, where)
        if amount.get("requestPolicy") is not None and not device.get("allowMultipleAllocations"):
            detail = "allowMultipleAllocations must be true"
            errors.append(FieldError.forbidden(where, detail))
    return errors + check(_DEVICE, device, path)


def _counter_names(counters: Object, path: str) -> list[FieldError]:
    return [error for name in counters for error in label(name, f"{path}[{name}]")]


_COUNTERS = required_value("counters", at_most(32), _counter_names)
_DEVICE = (
    value("taints", at_most(MAX_TAINTS)),
    each("taints", *TAINT),
    each(
        "consumesCounters",
        required_value("counterSet", label),
        _COUNTERS,
    ),
    unique("consumesCounters", "counterSet", at_key=False),
    value("consumesCounters", at_most(2)),
    *BINDING_CONDITIONS,
    value("nodeName", text(names.dns_subdomain_errors)),
    value("nodeSelector", validate_node_selector),
)


def _one_term(terms: list[Object], path: str) -> list[FieldError]:
    detail = "must have exactly one node selector term"
    return [FieldError.invalid(path, terms, detail)] if len(terms) > 1 else []


def _validate_nodes(spec: Object, path: str) -> list[FieldError]:
    """Check that a ResourceSlice uses exactly one way of selecting its nodes."""
    errors, given = [], []
    for field in WHERE:
        found = spec.get(field)
        if found is None:
            continue
        if found:
            given.append(f"`{field}`")
        elif field != "nodeSelector":
            wanted = "a non-empty string" if field == "nodeName" else "true"
            detail = f"must be either unset or set to {wanted}"
            errors.append(FieldError.invalid(f"{path}.{field}", found, detail))
    listed = ", ".join(f"`{field}`" for field in WHERE)
    if not given:
        errors.append(FieldError.required(path, f"exactly one of {listed} is required"))
    elif len(given) > 1:
        detail = f"exactly one of {listed} is required, but multiple fields are set"
        errors.append(FieldError.invalid(path, f"{{{', '.join(given)}}}", detail))
    return errors


def _validate_device_nodes(spec: Object, path: str) -> list[FieldError]:
    """Check that devices select nodes if and only if `perDeviceNodeSelection` is set."""
    errors, when = [], "`perDeviceNodeSelection` is set to true in the ResourceSlice spec"
    needed = f"exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {when}"
    for index, device in enumerate(items(spec, "devices")):
        where = f"{path}.devices[{index}]"
        given = [f"`{field}`" for field in WHERE if device.get(field)]
        if given and not spec.get("perDeviceNodeSelection"):
            detail = f"`nodeName`, `nodeSelector` and `allNodes` can only be set if {when}"
            errors.append(FieldError.invalid(where, None, detail))
        elif len(given) > 1:
            errors.append(FieldError.invalid(where, f"{{{', '.join(given)}}}", needed))
        elif not given and spec.get("perDeviceNodeSelection"):
            errors.append(FieldError.required(where, needed))
    return errors


def _validate_counts(spec: Object, path: str) -> list[FieldError]:
    devices = spec.get("devices") or []
    if spec.get("sharedCounters") is not None and spec.get("devices") is not None:
        detail = "only one of `sharedCounters` or `devices` is allowed"
        return [FieldError.invalid(path, "", detail)]
    is_rich = any(device.get("taints") or device.get("consumesCounters") for device in devices)
    return at_most(MAX_RICH_DEVICES if is_rich else MAX_DEVICES)(devices, f"{path}.devices")


def _validate_pool(pool: Object, path: str) -> list[FieldError]:
    errors = required_value("name", pool_name)(pool, path)
    for field, least, detail in (
        ("resourceSliceCount", 1, "must be greater than zero"),
        ("generation", 0, "must be greater than or equal to zero"),
    ):
        found = pool.get(field) or 0
        if found < least:
            errors.append(FieldError.invalid(f"{path}.{field}", found, detail))
    return errors


class ResourceSliceStrategy(DeclaredStrategy):
    has_generation = True
    immutable = ("spec.pool.name", "spec.driver", "spec.nodeName")
    rules = (
        under(
            "spec",
            required_value("driver", driver_name),
            under("pool", _validate_pool),
            unless_empty("nodeName", text(names.dns_subdomain_errors)),
            value("nodeSelector", validate_node_selector),
            value("nodeSelector.nodeSelectorTerms", _one_term),
            _validate_nodes,
            _validate_device_nodes,
            _validate_counts,
            each("devices", _validate_device),
            unique("devices", "name", at_key=False),
            value("sharedCounters", at_most(MAX_COUNTER_SETS)),
            each("sharedCounters", required_value("name", label), _COUNTERS),
            unique("sharedCounters", "name", at_key=False),
        ),
    )

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        _set_taint_times(obj, context)

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        _set_taint_times(new, context)
        super().prepare_update(new, old, context)

    def warnings(self, obj: Object) -> list[str]:
        driver = value_at(obj, "spec.driver") or ""
        if driver == driver.lower():
            return []
        return [
            f'spec.driver: driver names should be lowercase; "{driver}" contains uppercase '
            "characters"
        ]


def _set_taint_times(obj: Object, context: WriteContext) -> None:
    """Set `timeAdded` on each device taint that lacks it."""
    for device in items(obj.get("spec") or {}, "devices"):
        for taint in items(device, "taints"):
            fill(taint, "timeAdded", timestamps.format_time(context.now))


class DeviceTaintRuleStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_status = True
    status_metadata = ()
    has_generation = True
    rules = (
        under(
            "spec",
            under(
                "deviceSelector",
                value("driver", driver_name),
                value("pool", pool_name),
                value("device", label),
            ),
            lambda spec, path: check(TAINT, spec.get("taint"), f"{path}.taint"),
        ),
    )
    status_rules = (conditions("conditions"), value("conditions", at_most(8)))

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        taint = value_at(obj, "spec.taint")
        if taint is not None:
            fill(taint, "timeAdded", timestamps.format_time(context.now))

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        """Reset the taint's `timeAdded` when its effect changes, unless the client sets a new
        time.
        """
        taint, before = value_at(new, "spec.taint") or {}, value_at(old, "spec.taint") or {}
        is_new = taint.get("effect") != before.get("effect")
        if taint and taint.get("timeAdded") in (None, before.get("timeAdded")):
            since = timestamps.format_time(context.now) if is_new else before.get("timeAdded")
            taint["timeAdded"] = since or timestamps.format_time(context.now)
        super().prepare_update(new, old, context)
