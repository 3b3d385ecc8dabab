"""The agent of a node reads what its pods need, and writes what is its own.

What a write says is not known here; `node_restriction` looks at that. Source: the Kubernetes
document "Using Node Authorization"; texts as kube-apiserver 1.37 sends them.
"""

from collections.abc import Callable

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import ALLOW, DENY, Attributes, Decision
from podling.controlplane.apiserver.authorization.bootstrap_policy.policy import NODE_RULES
from podling.controlplane.apiserver.authorization.node_graph import NodeGraph
from podling.controlplane.apiserver.authorization.pod_references import Reference
from podling.controlplane.apiserver.authorization.policy_rules import RuleSet

LEASE_NAMESPACE = "kube-node-lease"

_READ = ("get", "list", "watch")
_CHANGE = ("update", "patch")
_OWN = ("get", "create", "update", "patch", "delete")


class NodeAuthorizer:
    """Has no opinion on users who are not nodes."""

    def __init__(self, graph: NodeGraph) -> None:
        self._graph = graph
        self._rules = RuleSet(NODE_RULES)
        self._by_resource: dict[str, Callable[[str, Attributes], Decision]] = {
            "secrets": self._read,
            "configmaps": self._read,
            "persistentvolumeclaims": self._claim,
            "persistentvolumes": self._get,
            "resourceclaims.resource.k8s.io": self._get,
            "volumeattachments.storage.k8s.io": self._get,
            "serviceaccounts": self._service_account,
            "leases.coordination.k8s.io": _lease,
            "csinodes.storage.k8s.io": _csi_node,
            "resourceslices.resource.k8s.io": self._resource_slice,
            "podcertificaterequests.certificates.k8s.io": self._certificate_request,
            "nodes": _node,
            "pods": self._pod,
        }

    def authorize(self, attributes: Attributes) -> Decision:
        if users.NODES not in attributes.user.groups:
            return DENY
        node = attributes.user.node_name
        if not node:
            return Decision(False, f'unknown node for user "{attributes.user.name}"')
        if attributes.is_resource:
            decide = self._by_resource.get(_resource(attributes))
            if decide is not None:
                return decide(node, attributes)
        return ALLOW if self._rules.allows(attributes) else DENY

    def _related(self, node: str, requested: Attributes) -> Decision:
        if not requested.name:
            return Decision(False, "No Object name found")
        if self._graph.relates(
            node, Reference(_resource(requested), requested.namespace, requested.name)
        ):
            return ALLOW
        return Decision(False, f"no relationship found between node '{node}' and this object")

    def _get(self, node: str, requested: Attributes) -> Decision:
        if requested.verb != "get":
            return Decision(False, "can only get individual resources of this type")
        if requested.subresource:
            return Decision(False, "cannot get subresource")
        return self._related(node, requested)

    def _read(self, node: str, requested: Attributes) -> Decision:
        if requested.verb not in _READ:
            return Decision(False, "can only read resources of this type")
        if requested.subresource:
            return Decision(False, "cannot read subresource")
        if not requested.namespace:
            return Decision(False, "can only read namespaced object of this type")
        return self._related(node, requested)

    def _claim(self, node: str, requested: Attributes) -> Decision:
        if requested.subresource != "status":
            return self._get(node, requested)
        if requested.verb not in _CHANGE:
            return Decision(False, "can only get/update/patch this type")
        return self._related(node, requested)

    def _service_account(self, node: str, requested: Attributes) -> Decision:
        if requested.verb == "get" and not requested.subresource:
            return self._read(node, requested)
        if requested.verb != "create" or not requested.name:
            return Decision(False, "can only create tokens for individual service accounts")
        if requested.subresource != "token":
            return Decision(False, "can only create token subresource of serviceaccount")
        return self._related(node, requested)

    def _resource_slice(self, node: str, requested: Attributes) -> Decision:
        if requested.subresource:
            return Decision(False, "cannot authorize ResourceSlice subresources")
        match requested.verb:
            case "create":
                return ALLOW
            case "get" | "update" | "patch" | "delete":
                return self._related(node, requested)
            case "list" | "watch" | "deletecollection":
                return _selected(
                    node,
                    requested,
                    "can only list/watch/deletecollection resourceslices with nodeName field "
                    "selector",
                )
        return Decision(
            False,
            "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, "
            "update, patch, delete, deletecollection",
        )

    def _certificate_request(self, node: str, requested: Attributes) -> Decision:
        if requested.subresource:
            return Decision(
                False, "nodes may not access the status subresource of PodCertificateRequests"
            )
        match requested.verb:
            case "create":
                return ALLOW
            case "get":
                return self._related(node, requested)
            case "list" | "watch":
                return _selected(
                    node,
                    requested,
                    "can only list/watch podcertificaterequests with nodeName field selector",
                )
        return Decision(False, f"nodes may not {requested.verb} podcertificaterequests")

    def _pod(self, node: str, requested: Attributes) -> Decision:
        match (requested.subresource, requested.verb):
            case ("", "get"):
                return self._related(node, requested)
            case ("", "list" | "watch"):
                selected = _selected(
                    node, requested, "can only list/watch pods with spec.nodeName field selector"
                )
                if selected.allowed or not requested.name:
                    return selected
                return self._related(node, requested)
            case (
                ("", "create" | "delete") | ("status", "update" | "patch") | ("eviction", "create")
            ):
                return ALLOW
        return DENY


def _resource(requested: Attributes) -> str:
    return f"{requested.resource}.{requested.group}" if requested.group else requested.resource


def _selected(node: str, requested: Attributes, refusal: str) -> Decision:
    """Whether only objects of the node itself are requested."""
    selected = requested.field_selector.required("spec.nodeName")
    return ALLOW if selected == node else Decision(False, refusal)


def _lease(node: str, requested: Attributes) -> Decision:
    if requested.verb not in _OWN:
        return Decision(False, "can only get, create, update, patch, or delete a node lease")
    if requested.namespace != LEASE_NAMESPACE:
        return Decision(
            False, f'can only access leases in the "{LEASE_NAMESPACE}" system namespace'
        )
    # The URL of a creation names no object; `node_restriction` looks into the body.
    if requested.verb == "create" or requested.name == node:
        return ALLOW
    return Decision(False, "can only access node lease with the same name as the requesting node")


def _csi_node(node: str, requested: Attributes) -> Decision:
    if requested.subresource:
        return Decision(False, "cannot authorize CSINode subresources")
    if requested.verb not in _OWN:
        return Decision(False, "can only get, create, update, patch, or delete a CSINode")
    if requested.verb == "create" or requested.name == node:
        return ALLOW
    return Decision(False, "can only access CSINode with the same name as the requesting node")


def _node(node: str, requested: Attributes) -> Decision:
    match (requested.subresource, requested.verb):
        case ("", "create" | "update" | "patch") | ("status", "update" | "patch"):
            return ALLOW
        case ("", "get" | "list" | "watch"):
            if requested.name == node:
                return ALLOW
            if not requested.name:
                return Decision(
                    False, f"node '{node}' cannot read all nodes, only its own Node object"
                )
            return Decision(
                False, f"node '{node}' cannot read '{requested.name}', only its own Node object"
            )
    return DENY
