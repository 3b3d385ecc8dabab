"""Validation rules shared by the kinds of dynamic resource allocation (resource.k8s.io/v1).

Source: kube-apiserver's `apis/resource/validation`, texts included.
"""

import re

import orjson

from podling.controlplane.apiserver.strategies.storage.persistent_volume_sources import driver_name
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    maybe_one_of,
    one_of,
    required,
    under,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    at_most,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.cel.device_selectors import compile_new_selector
from podling.kube.cel.errors import CelCompileError, CelUnavailable
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

EFFECTS = ("NoExecute", "NoSchedule", "None")
MAX_SELECTORS = MAX_CONFIGS = 32
MAX_PARAMETER_BYTES = MAX_EXPRESSION_BYTES = 10 * 1024
MAX_ID = 32

_IDENTIFIER = re.compile("[A-Za-z_][A-Za-z0-9_]*")
_IDENTIFIER_TEXT = (
    "a valid C identifier must start with alphabetic character or '_', followed by a string of "
    "alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for "
    f"validation is '{_IDENTIFIER.pattern}')"
)

label = text(names.dns_label_errors)
label_key = text(names.qualified_name_errors)


def pool_name(name: str, path: str) -> list[FieldError]:
    """Validate a pool name: DNS subdomains separated by slashes."""
    errors = []
    if len(name) > names.DNS_SUBDOMAIN_MAX:
        errors.append(FieldError.too_long(path, names.DNS_SUBDOMAIN_MAX))
    for part in name.split("/"):
        errors += text(names.dns_subdomain_errors)(part, path)
    return errors


def qualified_name(name: str, path: str) -> list[FieldError]:
    """Validate the name of an attribute or capacity: an identifier with an optional domain."""
    domain, slash, identifier = name.rpartition("/")
    errors: list[FieldError] = []
    if slash and not domain:
        errors.append(FieldError.invalid(path, "", "the domain must not be empty"))
    elif slash:
        errors += driver_name(domain, path)
    if len(identifier) > MAX_ID:
        errors.append(FieldError.too_long(path, MAX_ID))
    if not identifier:
        errors.append(FieldError.invalid(path, "", "the name must not be empty"))
    elif _IDENTIFIER.fullmatch(identifier) is None:
        errors.append(FieldError.invalid(path, identifier, _IDENTIFIER_TEXT))
    return errors


def full_name(name: str, path: str) -> list[FieldError]:
    errors = qualified_name(name, path)
    if "/" not in name:
        detail = "a fully qualified name must be a domain and a name separated by a slash"
        errors.append(FieldError.invalid(path, name, detail))
    return errors


def device_expression(written: str, path: str) -> list[FieldError]:
    """Validate a CEL expression that selects devices."""
    if len(written.encode()) > MAX_EXPRESSION_BYTES:
        return [FieldError.too_long(path, MAX_EXPRESSION_BYTES)]
    try:
        found = compile_new_selector(written).result
    except CelCompileError as error:
        return [FieldError.invalid(path, written, f"compilation failed: {error}")]
    except CelUnavailable as error:
        return [FieldError.invalid(path, written, str(error))]
    if found in ("bool", "dyn"):
        return []
    detail = f"must evaluate to bool or the unknown type, not {found}"
    return [FieldError.invalid(path, written, detail)]


def _parameters(found: object, path: str) -> list[FieldError]:
    if found is None:
        return [FieldError.required(path)]
    if not isinstance(found, dict):
        return [FieldError.invalid(path, "<value omitted>", "must be a valid JSON object")]
    is_long = len(orjson.dumps(found)) > MAX_PARAMETER_BYTES
    return [FieldError.too_long(path, MAX_PARAMETER_BYTES)] if is_long else []


CONFIGURATION = (
    required("opaque"),
    under(
        "opaque",
        required_value("driver", driver_name),
        lambda opaque, path: _parameters(opaque.get("parameters"), f"{path}.parameters"),
    ),
)
"""The validation rules for a DeviceConfiguration."""

SELECTORS = (
    value("selectors", at_most(MAX_SELECTORS)),
    each("selectors", required("cel"), value("cel.expression", device_expression)),
)

TAINT = (
    lambda taint, path: label_key(taint.get("key") or "", f"{path}.key"),
    value("value", text(names.label_value_errors)),
    one_of("effect", *EFFECTS),
)


def _binding_pairs(device: Object, path: str) -> list[FieldError]:
    errors = [
        FieldError.invalid(f"{path}.{one}", None, f"{one} are required to use {other}")
        for one, other in (_BINDING_LISTS, _BINDING_LISTS[::-1])
        if device.get(other) and not device.get(one)
    ]
    conditions = set(device.get("bindingConditions") or ())
    detail = "bindingFailureConditions must not overlap with bindingConditions"
    return errors + [
        FieldError.invalid(f"{path}.bindingFailureConditions[{index}]", name, detail)
        for index, name in enumerate(device.get("bindingFailureConditions") or ())
        if name in conditions
    ]


_BINDING_LISTS = ("bindingConditions", "bindingFailureConditions")
BINDING_CONDITIONS = (
    *(
        rule
        for field in _BINDING_LISTS
        for rule in (value(field, at_most(4)), values(field, label_key), unique(field))
    ),
    _binding_pairs,
)
"""The rules for the binding conditions of a device, and of its allocation result."""


def toleration(found: Object, path: str) -> list[FieldError]:
    rules = (
        value("key", label_key),
        one_of("operator", "Equal", "Exists"),
        maybe_one_of("effect", *EFFECTS) if found.get("effect") else required("operator"),
    )
    errors = check(rules, found, path)
    if found.get("operator") == "Exists" and found.get("value"):
        detail = "must be empty for operator `Exists`"
        errors.append(FieldError.invalid(f"{path}.value", found["value"], detail))
    return errors + value("value", text(names.label_value_errors))(found, path)
