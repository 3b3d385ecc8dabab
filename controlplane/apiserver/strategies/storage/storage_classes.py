"""StorageClass and VolumeAttributesClass (API group storage.k8s.io/v1)."""

from typing import Any

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    each,
    maybe_one_of,
    required,
    same,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    choice,
    required_value,
    text,
    unique,
    unless_empty,
    value,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import items
from podling.kube.objects.meta import Object

PARAMETERS = 512
PARAMETER_BYTES = 256 * 1024

DEPRECATED_NODE_LABELS = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": (
        'deprecated since v1.17; use "topology.kubernetes.io/region" instead'
    ),
    "failure-domain.beta.kubernetes.io/zone": (
        'deprecated since v1.17; use "topology.kubernetes.io/zone" instead'
    ),
    "beta.kubernetes.io/instance-type": (
        'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead'
    ),
}


def _validate_parameters(obj: Object, path: str) -> list[FieldError]:
    parameters = obj.get("parameters") or {}
    if len(parameters) > PARAMETERS:
        return [FieldError.too_long("parameters", PARAMETERS)]
    errors = []
    if "" in parameters:
        errors.append(FieldError.invalid("parameters", "", "field can not be empty."))
    size = sum(len(name.encode()) + len(value.encode()) for name, value in parameters.items())
    if size > PARAMETER_BYTES:
        errors.append(FieldError.too_long("parameters", PARAMETER_BYTES))
    return errors


def _driver(field: str) -> Rule:
    def check(name: str, path: str) -> list[FieldError]:
        texts = names.qualified_name_errors(name.lower())
        return [FieldError.invalid(path, name.lower(), error) for error in texts]

    return required_value(field, check)


def _distinct_terms(terms: list[Object], path: str) -> list[FieldError]:
    errors, seen = [], set()
    for index, term in enumerate(terms):
        expressions = frozenset(
            (one.get("key"), frozenset(one.get("values") or ()))
            for one in items(term, "matchLabelExpressions")
        )
        if expressions in seen or not expressions:  # Upstream calls an empty term a duplicate.
            errors.append(FieldError.duplicate(f"{path}[{index}].matchLabelExpressions", ""))
        seen.add(expressions)
    return errors


class StorageClassStrategy(DeclaredStrategy):
    defaults = Defaults({"reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"})
    immutable = ("parameters", "provisioner", "reclaimPolicy", "volumeBindingMode")
    rules = (
        _driver("provisioner"),
        _validate_parameters,
        unless_empty("reclaimPolicy", choice("Delete", "Retain")),
        maybe_one_of("volumeBindingMode", "Immediate", "WaitForFirstConsumer"),
        each(
            "allowedTopologies",
            each(
                "matchLabelExpressions",
                required("values"),
                unique("values"),
                value("key", text(names.qualified_name_errors)),
            ),
            unique("matchLabelExpressions", "key"),
        ),
        value("allowedTopologies", _distinct_terms),
    )

    def warnings(self, obj: Object) -> list[str]:
        return [
            f"allowedTopologies[{index}].matchLabelExpressions[{place}].key: "
            f"{DEPRECATED_NODE_LABELS[expression['key']]}"
            for index, term in enumerate(items(obj, "allowedTopologies"))
            for place, expression in enumerate(items(term, "matchLabelExpressions"))
            if expression.get("key") in DEPRECATED_NODE_LABELS
        ]


class VolumeAttributesClassStrategy(DeclaredStrategy):
    rules = (
        _driver("driverName"),
        _validate_parameters,
        required("parameters", "must contain at least one key/value pair"),
    )

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        changed: list[Any] = [
            field
            for field in ("driverName", "parameters")
            if not same(new.get(field), old.get(field))
        ]
        return super().validate_update(new, old) + [
            FieldError.forbidden(field, f"updates to {field} are forbidden.") for field in changed
        ]
