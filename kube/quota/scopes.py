"""ResourceQuota scopes, which select the objects that a quota applies to."""

from collections.abc import Iterator, Mapping
from typing import Any

from podling.kube.objects import qos
from podling.kube.objects.meta import Object


def expressions(quota: Object) -> list[Object]:
    """Return a quota's scope expressions, which must all hold. A plain scope becomes an
    `Exists`.
    """
    spec = quota.get("spec") or {}
    plain = [{"scopeName": scope, "operator": "Exists"} for scope in spec.get("scopes") or ()]
    return plain + list((spec.get("scopeSelector") or {}).get("matchExpressions") or ())


def selects_pod(expression: Object, pod: Object) -> bool:
    """Whether a pod is in the scope that one expression describes."""
    match expression.get("scopeName"):
        case "Terminating":
            return is_terminating(pod)
        case "NotTerminating":
            return not is_terminating(pod)
        case "BestEffort":
            return qos.qos_class(pod["spec"]) == "BestEffort"
        case "NotBestEffort":
            return qos.qos_class(pod["spec"]) != "BestEffort"
        case "PriorityClass":
            name = pod["spec"].get("priorityClassName")
            return _selects(expression, {name} if name else set())
        case "CrossNamespacePodAffinity":
            return any(map(_crosses_namespaces, _affinity_terms(pod["spec"])))
    return False


def selects_claim(expression: Object, claim: Object) -> bool:
    """Whether a PersistentVolumeClaim is in the scope that one expression describes."""
    if expression.get("scopeName") != "VolumeAttributesClass":
        return False
    return _selects(expression, attribute_classes(claim))


def is_terminating(pod: Object) -> bool:
    """Whether the pod has an `activeDeadlineSeconds`, which puts it in the Terminating scope."""
    deadline = pod["spec"].get("activeDeadlineSeconds")
    return deadline is not None and deadline >= 0


def attribute_classes(claim: Object) -> set[str]:
    """Return the claim's requested, current and target VolumeAttributesClass names."""
    spec, status = claim.get("spec") or {}, claim.get("status") or {}
    modified = status.get("modifyVolumeStatus") or {}
    names = (
        spec.get("volumeAttributesClassName"),
        status.get("currentVolumeAttributesClassName"),
        modified.get("targetVolumeAttributesClassName"),
    )
    return {name for name in names if name}


def _selects(expression: Object, names: set[str]) -> bool:
    """Whether an expression holds for one of the names. No names is treated like a missing
    label.
    """
    values = set(expression.get("values") or ())
    match expression.get("operator"):
        case "Exists":
            return bool(names)
        case "DoesNotExist":
            return not names
        case "In":
            return bool(names & values)
        case "NotIn":
            return not names or bool(names - values)
    return False


def _affinity_terms(spec: Object) -> Iterator[Mapping[str, Any]]:
    affinity = spec.get("affinity") or {}
    for rules in (affinity.get("podAffinity") or {}, affinity.get("podAntiAffinity") or {}):
        yield from rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        for preferred in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            yield preferred.get("podAffinityTerm") or {}


def _crosses_namespaces(term: Mapping[str, Any]) -> bool:
    return bool(term.get("namespaces")) or term.get("namespaceSelector") is not None
