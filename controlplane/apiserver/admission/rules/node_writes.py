"""The NodeRestriction rules for the objects that a kubelet writes.

The Node authorizer lets a kubelet create pods, update nodes and so on, without seeing the object.
These rules limit it to its own Node (except for labels and taints that others rely on), its own
mirror pods, and the status of its own pods. Source: the section "NodeRestriction" of the Kubernetes
document "Admission control in Kubernetes". The error texts are those of kube-apiserver 1.37.
"""

import base64
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from cryptography import x509
from cryptography.x509.oid import NameOID

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.admission.attributes import CREATE, DELETE, UPDATE, Admission
from podling.controlplane.apiserver.authorization import pod_references
from podling.controlplane.apiserver.authorization.authz import Objects, kind_of
from podling.controlplane.apiserver.authorization.node_authorizer import LEASE_NAMESPACE
from podling.kube.objects import errors, meta, pod_state
from podling.kube.objects.meta import MIRROR, Object

_KUBELET_LABELS = frozenset({
    "beta.kubernetes.io/arch", "beta.kubernetes.io/instance-type", "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone",
    "kubernetes.io/arch", "kubernetes.io/hostname", "kubernetes.io/os",
    "node.kubernetes.io/instance-type", "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
})  # fmt: skip
_KUBELET_PREFIXES = ("kubelet.kubernetes.io", "node.kubernetes.io")
_RESTRICTED_PREFIX = "node-restriction.kubernetes.io"
_KUBELET_SIGNERS = ("kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet")
_CLAIM_STATUSES = {
    "resourceClaimStatuses": "resource claim statues",
    "extendedResourceClaimStatus": "extended resource claim status",
    "nodeAllocatableResourceClaimStatuses": "node allocatable resource claim statuses",
}
"""Fields of a pod's status that a kubelet may not write, with upstream's names."""
_CLAIM_STATUS_OF_NODES = (
    "allocatedResourceStatuses", "allocatedResources", "capacity", "conditions",
)  # fmt: skip


class Refused(Exception):
    """A NodeRestriction rule rejected the write; the message gives the reason."""


def check(write: Admission, objects: Objects) -> None:
    """Check a write by a kubelet. Writes by other users always pass.

    Raises errors.Forbidden, or errors.NotFound for a pod or node that does not exist. Requests for
    tokens and certificates are checked by `pod_credentials`.
    """
    if users.NODES not in write.user.groups:
        return
    node = write.user.node_name
    if not node:
        raise forbidden(write, f'could not determine node from user "{write.user.name}"')
    rule = _RULES.get(write.kind.resource)
    if rule is None:
        return
    try:
        rule(node, write, objects)
    except Refused as refusal:
        raise forbidden(write, str(refusal)) from None


def forbidden(write: Admission, message: str) -> errors.Forbidden:
    obj = write.obj or {}
    name = write.name or meta.name(obj) or str(meta.metadata(obj).get("generateName") or "Unknown")
    return errors.Forbidden(kind=write.kind, name=name, message=message)


def find(objects: Objects, resource: str, namespace: str, name: str) -> Object:
    """Return the named object, or raise errors.NotFound."""
    found = objects.get(resource, namespace, name)
    if found is None:
        plural, _, group = resource.partition(".")
        raise errors.NotFound(kind=kind_of(group, plural), name=name)
    return found


def _pod(node: str, write: Admission, objects: Objects) -> None:
    match (write.subresource, write.operation):
        case ("", "CREATE"):
            _mirror_pod(node, write.obj or {}, objects)
        case ("", "DELETE"):
            if pod_state.node_name(find(objects, "pods", write.namespace, write.name)) != node:
                raise Refused(
                    f'node "{node}" can only delete pods with spec.nodeName set to itself'
                )
        case ("", operation):
            raise Refused(
                f'unexpected operation "{operation}", node "{node}" can only create and delete '
                "mirror pods"
            )
        case ("status", "UPDATE"):
            _pod_status(node, write.obj or {}, write.old or {})
        case ("eviction", "CREATE"):
            name = write.name or meta.name(write.obj or {})
            if pod_state.node_name(find(objects, "pods", write.namespace, name)) != node:
                raise Refused(f"node {node} can only evict pods with spec.nodeName set to itself")
        case ("status" | "eviction", operation):
            raise Refused(f'unexpected operation "{operation}"')
        case (subresource, _):
            raise Refused(
                f"unexpected pod subresource \"{subresource}\", only 'status' and 'eviction' are "
                "allowed"
            )


def _mirror_pod(node: str, pod: Object, objects: Objects) -> None:
    if MIRROR not in meta.annotations(pod):
        raise Refused(
            f'pod does not have "{MIRROR}" annotation, node "{node}" can only create mirror pods'
        )
    may_only = f'node "{node}" can only create pods with'
    if pod_state.node_name(pod) != node:
        raise Refused(f"{may_only} spec.nodeName set to itself")
    owners = meta.owner_references(pod)
    if len(owners) > 1:
        raise Refused(f"{may_only} a single owner reference set to itself")
    if not owners or [owners[0].get(part) for part in ("apiVersion", "kind", "name")] != [
        "v1", "Node", node,
    ]:  # fmt: skip
        raise Refused(f"{may_only} an owner reference set to itself")
    owner = owners[0]
    if not owner.get("controller"):
        raise Refused(f"{may_only} a controller owner reference set to itself")
    if owner.get("blockOwnerDeletion"):
        raise Refused(f'node "{node}" must not set blockOwnerDeletion on an owner reference')
    uid = meta.uid(find(objects, "nodes", "", node))
    if owner.get("uid") != uid:
        raise Refused(f"node {node} UID mismatch: expected {owner.get('uid')} got {uid}")
    if referred := pod_references.first_api_object(pod):
        raise Refused(f'node "{node}" can not create pods that reference {referred}')


def _pod_status(node: str, new: Object, old: Object) -> None:
    if pod_state.node_name(old) != node:
        raise Refused(
            f'node "{node}" can only update pod status for pods with spec.nodeName set to itself'
        )
    if meta.labels(new) != meta.labels(old):
        raise Refused(f'node "{node}" cannot update labels through pod status')
    for field, words in _CLAIM_STATUSES.items():
        if (new.get("status") or {}).get(field) != (old.get("status") or {}).get(field):
            raise Refused(f'node "{node}" cannot update {words}')


def _node(node: str, write: Admission, objects: Objects) -> None:
    name = write.name or meta.name(write.obj or {})
    if name != node:
        raise Refused(f'node "{node}" is not allowed to modify node "{name}"')
    if write.operation == CREATE:
        if labels := _restricted(meta.labels(write.obj or {}), {}):
            raise Refused(f'node "{node}" is not allowed to set the following labels: {labels}')
    elif write.operation == UPDATE:
        _changed_node(node, write.obj or {}, write.old or {})


def _changed_node(node: str, new: Object, old: Object) -> None:
    if _listed(new.get("spec"), "taints") != _listed(old.get("spec"), "taints"):
        raise Refused(f'node "{node}" is not allowed to modify taints')
    if meta.owner_references(new) != meta.owner_references(old):
        raise Refused(f'node "{node}" is not allowed to modify ownerReferences')
    if labels := _restricted(meta.labels(new), meta.labels(old)):
        raise Refused(f"is not allowed to modify labels: {labels}")


def _listed(part: Mapping[str, Any] | None, field: str) -> list[Any]:
    return (part or {}).get(field) or []


def _restricted(new: Mapping[str, str], old: Mapping[str, str]) -> str:
    """Return the changed labels that a kubelet may not set, because scheduling relies on them."""
    changed = {label for label, _ in new.items() ^ old.items()}
    return ", ".join(sorted(filter(_is_restricted, changed)))


def _is_restricted(label: str) -> bool:
    prefix, slash, _ = label.partition("/")
    if not slash:
        return False
    if _is_within(prefix, (_RESTRICTED_PREFIX,)):
        return True
    belongs_to_kubernetes = _is_within(prefix, ("kubernetes.io", "k8s.io"))
    return (
        belongs_to_kubernetes
        and label not in _KUBELET_LABELS
        and not _is_within(prefix, _KUBELET_PREFIXES)
    )


def _is_within(domain: str, parents: Iterable[str]) -> bool:
    return any(domain == parent or domain.endswith(f".{parent}") for parent in parents)


def _claim(node: str, write: Admission, objects: Objects) -> None:
    if write.subresource != "status":
        raise Refused("may only update PVC status")
    if write.operation != UPDATE:
        raise Refused(f'unexpected operation "{write.operation}"')
    if _fixed_part(write.obj or {}) != _fixed_part(write.old or {}):
        raise Refused(
            f'node "{node}" is not allowed to update fields other than status.quantity and '
            "status.conditions"
        )


def _fixed_part(claim: Object) -> Object:
    metadata, status = dict(meta.metadata(claim)), dict(claim.get("status") or {})
    for field in ("resourceVersion", "managedFields"):
        metadata.pop(field, None)
    for field in _CLAIM_STATUS_OF_NODES:
        status.pop(field, None)
    return {**claim, "metadata": metadata, "status": status}


def _lease(node: str, write: Admission, objects: Objects) -> None:
    if write.namespace != LEASE_NAMESPACE:
        raise Refused(f'can only access leases in the "{LEASE_NAMESPACE}" system namespace')
    if (write.name or meta.name(write.obj or {})) != node:
        raise Refused("can only access node lease with the same name as the requesting node")


def _csi_node(node: str, write: Admission, objects: Objects) -> None:
    if (write.name or meta.name(write.obj or {})) != node:
        raise Refused("can only access CSINode with the same name as the requesting node")


def _resource_slice(node: str, write: Admission, objects: Objects) -> None:
    if write.operation not in (CREATE, DELETE):
        return
    verb, written = ("create", write.obj) if write.operation == CREATE else ("delete", write.old)
    if pod_state.node_name(written or {}) != node:
        raise Refused(
            f"can only {verb} ResourceSlice with the same NodeName as the requesting node"
        )


def _signing_request(node: str, write: Admission, objects: Objects) -> None:
    spec = (write.obj or {}).get("spec") or {}
    if write.operation != CREATE or spec.get("signerName") not in _KUBELET_SIGNERS:
        return
    try:
        request = x509.load_pem_x509_csr(base64.b64decode(spec.get("request") or ""))
    except ValueError as error:
        raise Refused(f"unable to parse csr: {error}") from error
    names = [
        str(name.value) for name in request.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    ]
    if names[-1:] != [f"{users.NODE_PREFIX}{node}"]:
        raise Refused(f"can only create a node CSR with CN={users.NODE_PREFIX}{node}")


_RULES: Mapping[str, Callable[[str, Admission, Objects], None]] = {
    "pods": _pod,
    "nodes": _node,
    "persistentvolumeclaims": _claim,
    "leases.coordination.k8s.io": _lease,
    "csinodes.storage.k8s.io": _csi_node,
    "resourceslices.resource.k8s.io": _resource_slice,
    "certificatesigningrequests.certificates.k8s.io": _signing_request,
}
