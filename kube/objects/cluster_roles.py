"""Aggregated ClusterRoles. Pure.

Source: the section "Aggregated ClusterRoles" of the Kubernetes document "Using RBAC Authorization",
and what upstream does where it is silent.
"""

from collections.abc import Iterable

import orjson

from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object


def aggregated_rules(role: Object, cluster_roles: Iterable[Object]) -> list[Object] | None:
    """Return the rules of an aggregated `role`, collected from the ClusterRoles that it selects.

    None if it is not aggregated. Raises label_selectors.SelectorError.
    """
    selectors = (role.get("aggregationRule") or {}).get("clusterRoleSelectors")
    if not selectors:
        return None
    others = sorted(
        (other for other in cluster_roles if meta.name(other) != meta.name(role)), key=meta.name
    )
    rules: list[Object] = []
    for selector in map(label_selectors.from_object, selectors):
        for other in others:
            if selector.matches(meta.labels(other)):
                rules += other.get("rules") or ()
    return list({orjson.dumps(rule, option=orjson.OPT_SORT_KEYS): rule for rule in rules}.values())
