"""Checks of single values that many kinds share: numbers, ports, choices, selectors."""

import re
from collections.abc import Collection
from typing import Any

from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    NOT_NEGATIVE,
    validate_labels,
)
from podling.kube.objects import label_selectors, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

PROTOCOLS = ("SCTP", "TCP", "UDP")

_PERCENT = re.compile("[0-9]+%")
_PERCENT_TEXT = (
    "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  "
    "or '93%', regex used for validation is '[0-9]+%')"
)
_HTTP_PATH = re.compile(r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+")
_OPERATORS_WITH_VALUES = ("In", "NotIn")
_OPERATORS_WITHOUT_VALUES = ("Exists", "DoesNotExist")


def not_negative(obj: Object, field: str, path: str) -> list[FieldError]:
    """Check that a number, if present, is at least 0."""
    value = obj.get(field)
    if value is not None and value < 0:
        return [FieldError.invalid(f"{path}.{field}", value, NOT_NEGATIVE)]
    return []


def one_of(obj: Object, field: str, choices: Collection[str], path: str) -> list[FieldError]:
    """Check that a field is present and holds one of the sorted `choices`."""
    value = obj.get(field)
    if not value:
        return [FieldError.required(f"{path}.{field}")]
    return maybe_one_of(obj, field, choices, path)


def maybe_one_of(obj: Object, field: str, choices: Collection[str], path: str) -> list[FieldError]:
    """Check that a field, if present, holds one of the sorted `choices`."""
    value = obj.get(field)
    if value is not None and value not in choices:
        return [FieldError.not_supported(f"{path}.{field}", value, choices)]
    return []


def port_number(value: int, path: str) -> list[FieldError]:
    return [FieldError.invalid(path, value, text) for text in names.port_number_errors(value)]


def port_number_or_name(value: Any, path: str) -> list[FieldError]:
    """Validate an IntOrString that holds the number or name of a container port."""
    if isinstance(value, int):
        return port_number(value, path)
    return [FieldError.invalid(path, value, text) for text in names.port_name_errors(value or "")]


def dns_label(value: str, path: str) -> list[FieldError]:
    return [FieldError.invalid(path, value, text) for text in names.dns_label_errors(value)]


def required_dns_label(value: str, path: str) -> list[FieldError]:
    return dns_label(value, path) if value else [FieldError.required(path)]


def qualified_name(name: str, path: str) -> list[FieldError]:
    return [FieldError.invalid(path, name, text) for text in names.qualified_name_errors(name)]


def dns_subdomain(value: str, path: str) -> list[FieldError]:
    return [FieldError.invalid(path, value, text) for text in names.dns_subdomain_errors(value)]


def domain_prefixed_path(controller: str, path: str) -> list[FieldError]:
    """Validate a controller's name, a domain-prefixed path such as `example.com/name`."""
    host, _, name = controller.partition("/")
    if not host or not name:
        detail = 'must be a domain-prefixed path (such as "acme.io/foo")'
        return [FieldError.invalid(path, controller, detail)]
    errors = dns_subdomain(host, path)
    if _HTTP_PATH.fullmatch(name) is None:
        detail = f"Invalid path (regex used for validation is '{_HTTP_PATH.pattern}')"
        errors.append(FieldError.invalid(path, name, detail))
    return errors


def count_or_percent(value: Any, path: str) -> list[FieldError]:
    """Validate an IntOrString that holds a pod count or a percentage."""
    if isinstance(value, int):
        return [FieldError.invalid(path, value, NOT_NEGATIVE)] if value < 0 else []
    if not _PERCENT.fullmatch(str(value)):
        return [FieldError.invalid(path, value, _PERCENT_TEXT)]
    return []


def percent(value: Any) -> int | None:
    """The percentage in an IntOrString; None if it is not one."""
    if isinstance(value, str) and _PERCENT.fullmatch(value):
        return int(value[:-1])
    return None


def label_selector(selector: Object, path: str) -> list[FieldError]:
    """Validate a meta/v1 LabelSelector."""
    errors = validate_labels(selector.get("matchLabels") or {}, f"{path}.matchLabels")
    for index, expression in enumerate(selector.get("matchExpressions") or ()):
        errors += _expression(expression, f"{path}.matchExpressions[{index}]")
    return errors


def _expression(expression: Object, path: str) -> list[FieldError]:
    key = expression.get("key") or ""
    return [
        *selector_operator(expression, path),
        *qualified_name(key, f"{path}.key"),
        *selector_values(expression, path),
    ]


def selector_operator(expression: Object, path: str) -> list[FieldError]:
    """Validate the operator and the number of values in a label selector requirement."""
    operator, values = expression.get("operator") or "", expression.get("values")
    if operator in _OPERATORS_WITH_VALUES:
        if not values:
            text = "must be specified when `operator` is 'In' or 'NotIn'"
            return [FieldError.required(f"{path}.values", text)]
    elif operator in _OPERATORS_WITHOUT_VALUES:
        if values:
            text = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
            return [FieldError.forbidden(f"{path}.values", text)]
    else:
        text = "not a valid selector operator"
        return [FieldError.invalid(f"{path}.operator", operator, text)]
    return []


def selector_values(expression: Object, path: str) -> list[FieldError]:
    """Check that the values in a selector requirement are valid label values."""
    return [
        FieldError.invalid(f"{path}.values[{index}]", value, text)
        for index, value in enumerate(expression.get("values") or ())
        for text in names.label_value_errors(value)
    ]


def selects(selector: Object, labels: dict[str, str]) -> bool:
    """Whether a valid meta/v1 LabelSelector matches `labels`."""
    try:
        return label_selectors.from_object(selector).matches(labels)
    except ValueError:
        return False
