"""Turns the permissions that a client used into the least roles that grant them. Pure."""

import re
from collections import defaultdict
from collections.abc import Iterable

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.policy_rules import PolicyRule
from podling.kube.objects.meta import Object

GROUP = "rbac.authorization.k8s.io"

#: A namespace, which is empty for the whole cluster, and a rule with one verb and one resource.
Need = tuple[str, PolicyRule]


def objects(user: str, needs: Iterable[Need]) -> list[Object]:
    """Return a ClusterRole and a Role for each namespace, as far as needed, with their bindings."""
    by_namespace: dict[str, set[PolicyRule]] = defaultdict(set)
    for namespace, rule in needs:
        by_namespace[namespace].add(rule)
    everywhere = by_namespace[""]
    found: list[Object] = []
    for namespace, rules in sorted(by_namespace.items()):
        own = [rule for rule in rules if not (namespace and rule in everywhere)]
        broad = [rule for rule in rules | everywhere if not rule.resource_names]
        own = [rule for rule in own if not any(b != rule and b.covers(rule) for b in broad)]
        if own:
            found += _role_and_binding(user, namespace, _merged(own))
    return found


def _merged(rules: Iterable[PolicyRule]) -> list[Object]:
    """Join the verbs of each resource and name, then the names, and then the resources."""
    verbs: dict[tuple[tuple[str, ...], ...], set[str]] = defaultdict(set)
    for rule in rules:
        key = rule.non_resource_urls, rule.api_groups, rule.resources, rule.resource_names
        verbs[key].update(rule.verbs)
    merged: dict[object, PolicyRule] = {}
    for (urls, groups, resources, names), found in sorted(verbs.items()):
        shared = groups, tuple(sorted(found)), resources if names else ()
        old = merged.get(shared) or PolicyRule(shared[1], groups)
        merged[shared] = PolicyRule(
            old.verbs,
            groups,
            resources if names else old.resources + resources,
            old.resource_names + names,
            old.non_resource_urls + urls,
        )
    return [rule.to_object() for rule in merged.values()]


def _role_and_binding(user: str, namespace: str, rules: list[Object]) -> list[Object]:
    account = users.split_service_account(user)
    subject = {"apiGroup": GROUP, "kind": "User", "name": user}
    if account is not None:
        subject = {"kind": "ServiceAccount", "name": account[1], "namespace": account[0]}
    # The prefix keeps the output from replacing a role that is named after its user.
    name = "suggested:" + re.sub(r"[/%]", "-", ":".join(account) if account else user)
    kind = "Role" if namespace else "ClusterRole"
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    head = {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata}
    reference = {"apiGroup": GROUP, "kind": kind, "name": name}
    return [
        {**head, "rules": rules},
        {**head, "kind": f"{kind}Binding", "roleRef": reference, "subjects": [subject]},
    ]
