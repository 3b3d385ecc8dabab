"""Turns the tables of default roles and bindings into objects.

Podling adds two things to upstream's, because some components share an identity: the node process
is both kubelet and service proxy, and all controllers run as `system:kube-controller-manager`,
which therefore has the permissions of each.
"""

from collections.abc import Iterable, Iterator

from podling.controlplane.apiserver.authorization.bootstrap_policy.cluster_roles import (
    AGGREGATE_TO,
    AGGREGATED,
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
)
from podling.controlplane.apiserver.authorization.bootstrap_policy.controller_roles import (
    CONTROLLER_ROLES,
    PREFIX,
)
from podling.controlplane.apiserver.authorization.bootstrap_policy.namespace_roles import (
    ROLE_BINDINGS,
    ROLES,
)
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import CORE, allow
from podling.controlplane.apiserver.authorization.policy_rules import PolicyRule
from podling.controlplane.apiserver.authorization.rbac import GROUP
from podling.controlplane.apiserver.authorization.reconciliation import AUTOUPDATE
from podling.kube.objects import meta
from podling.kube.objects.cluster_roles import aggregated_rules
from podling.kube.objects.meta import Object

NODE_RULES = tuple(map(PolicyRule.from_object, CLUSTER_ROLES["system:node"]))
"""The rules that the Node authorizer applies where it does not check individual objects."""

_ALL_CONTROLLERS = "podling:controllers"
_TRAFFIC_CONTROLLER = "podling:traffic-controller"
_AGGREGATE = f"{GROUP}/aggregate-to-"


def objects() -> Iterator[Object]:
    """Yield a new copy of every default role and binding, each role before its bindings."""
    for name in AGGREGATED:
        selector = {"matchLabels": {_AGGREGATE + name: "true"}}
        yield _object("ClusterRole", name, aggregationRule={"clusterRoleSelectors": [selector]})
    for name, rules in CLUSTER_ROLES.items():
        yield _object("ClusterRole", name, rules=list(rules))
    for name, rules in CONTROLLER_ROLES.items():
        yield _object("ClusterRole", PREFIX + name, rules=list(rules))
    yield _object("ClusterRole", _ALL_CONTROLLERS, rules=_rules_of_all_controllers())
    for (namespace, name), rules in ROLES.items():
        yield _object("Role", name, namespace, rules=list(rules))
    yield from _bindings()


def for_new_cluster() -> list[Object]:
    """Return the default roles and bindings, with the rules of aggregated roles filled in."""
    found = list(objects())
    roles = {meta.name(obj): obj for obj in found if obj["kind"] == "ClusterRole"}
    # `admin` gathers what `edit` has, and that what `view` has.
    for name in reversed(AGGREGATED):
        roles[name]["rules"] = aggregated_rules(roles[name], roles.values())
    return found


def _bindings() -> Iterator[Object]:
    for name, subjects in CLUSTER_ROLE_BINDINGS.items():
        yield _binding(name, name, subjects)
    for name in CONTROLLER_ROLES:
        yield _binding(PREFIX + name, PREFIX + name, [f"ServiceAccount kube-system/{name}"])
    yield _binding(_ALL_CONTROLLERS, _ALL_CONTROLLERS, ["User system:kube-controller-manager"])
    yield _binding("podling:node-proxier", "system:node-proxier", ["Group system:nodes"])
    yield _binding("podling:traffic-proxy", "podling:traffic-proxy", ["Group system:nodes"])
    yield _binding(_TRAFFIC_CONTROLLER, _TRAFFIC_CONTROLLER, [f"User {_TRAFFIC_CONTROLLER}"])
    yield _binding("podling:hollow-nodes", "system:node", ["User podling:hollow-nodes"])
    for (namespace, name), (role, subjects) in ROLE_BINDINGS.items():
        yield _binding(name, role, subjects, namespace)


def _binding(name: str, role: str, subjects: Iterable[str], namespace: str = "") -> Object:
    kind = "Role" if namespace else "ClusterRole"
    return _object(
        f"{kind}Binding",
        name,
        namespace,
        roleRef={"apiGroup": GROUP, "kind": kind, "name": role},
        **({"subjects": listed} if (listed := list(map(_subject, subjects))) else {}),
    )


def _subject(text: str) -> Object:
    """Parse a subject written as `User NAME`, `Group NAME` or `ServiceAccount NAMESPACE/NAME`."""
    kind, name = text.split(" ")
    if kind == "ServiceAccount":
        namespace, name = name.split("/")
        return {"kind": kind, "name": name, "namespace": namespace}
    return {"apiGroup": GROUP, "kind": kind, "name": name}


def _object(kind: str, name: str, namespace: str = "", **fields: object) -> Object:
    metadata: Object = {
        "name": name,
        "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"},
        "annotations": {AUTOUPDATE: "true"},
    }
    if namespace:
        metadata["namespace"] = namespace
    if kind == "ClusterRole" and name in AGGREGATE_TO:
        metadata["labels"][_AGGREGATE + AGGREGATE_TO[name]] = "true"
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata, **fields}


def _rules_of_all_controllers() -> list[Object]:
    rules = [allow("create", CORE, "pods/eviction")]  # for the node autoscaler
    for role in CONTROLLER_ROLES.values():
        rules += [rule for rule in role if rule not in rules]
    return rules
