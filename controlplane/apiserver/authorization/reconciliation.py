"""Default roles and bindings brought up to date, without taking away what people added.

Source: the section "Auto-reconciliation" of the Kubernetes document "Using RBAC Authorization", and
what upstream does where it is silent.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from podling.controlplane.apiserver.authorization import policy_rules
from podling.controlplane.apiserver.authorization.policy_rules import PolicyRule
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
"""Annotation; `"false"` protects an object from reconciliation."""


class Change(NamedTuple):
    """What is to be written."""

    obj: Object
    recreate: bool = False
    """The existing object has to be deleted first, because a roleRef cannot be changed."""


def reconcile(existing: Object | None, expected: Object) -> Change | None:
    """What makes an existing role or binding do at least what `expected` does; None if it does."""
    if existing is None:
        return Change(expected)
    if meta.annotations(existing).get(AUTOUPDATE) == "false":
        return None
    if "roleRef" in expected:
        if existing.get("roleRef") != expected["roleRef"]:
            return Change(expected, recreate=True)
        wanted = {**existing, **_subjects(existing, expected)}
    else:
        wanted = {**existing, **_rules(existing, expected)}
        if "aggregationRule" not in expected:
            wanted.pop("aggregationRule", None)
    wanted["metadata"] = {
        **existing["metadata"],
        **_merged("labels", existing, expected),
        **_merged("annotations", existing, expected),
    }
    return None if wanted == existing else Change(wanted)


def _merged(field: str, existing: Object, expected: Object) -> Object:
    """What people wrote wins over the default."""
    merged = {
        **(meta.metadata(expected).get(field) or {}),
        **(meta.metadata(existing).get(field) or {}),
    }
    return {field: merged} if merged else {}


def _subjects(existing: Object, expected: Object) -> Object:
    subjects = existing.get("subjects") or []
    missing = [subject for subject in expected.get("subjects") or () if subject not in subjects]
    return {"subjects": [*subjects, *missing]} if missing else {}


def _rules(existing: Object, expected: Object) -> Object:
    changes: Object = {}
    # The rules of an aggregated role are for the control loop to change.
    wanted = () if "aggregationRule" in expected else policy_rules.rules_of(expected)
    missing = policy_rules.compact(policy_rules.uncovered(policy_rules.rules_of(existing), wanted))
    if missing:
        rules = existing.get("rules") or []
        changes["rules"] = [*rules, *map(PolicyRule.to_object, missing)]
    selectors = _selectors(existing)
    unselected = [selector for selector in _selectors(expected) if selector not in selectors]
    if unselected:
        changes["aggregationRule"] = {"clusterRoleSelectors": [*selectors, *unselected]}
    return changes


def _selectors(role: Mapping[str, Any]) -> list[Object]:
    return (role.get("aggregationRule") or {}).get("clusterRoleSelectors") or []
