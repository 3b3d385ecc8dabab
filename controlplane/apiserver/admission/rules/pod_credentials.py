"""The NodeRestriction rules for TokenRequests and PodCertificateRequests.

A kubelet may request credentials only for its own pods, and only those that the pods declare.
Source: the section "NodeRestriction" of the Kubernetes document "Admission control in Kubernetes".
The error texts are those of kube-apiserver 1.37.
"""

from collections.abc import Iterator

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.rules.node_writes import (
    Refused,
    find,
    forbidden,
)
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer, Objects
from podling.kube.objects import errors, meta, pod_state
from podling.kube.objects.meta import MIRROR, Object


def check(write: Admission, objects: Objects, authorizer: Authorizer) -> None:
    """Check a kubelet's TokenRequest or PodCertificateRequest, before defaults are applied.

    Raises errors.Forbidden. If the request may be valid and this server's cache stale, raises
    errors.NotFound or errors.Conflict instead, so that the kubelet retries.
    """
    node = write.user.node_name
    if users.NODES not in write.user.groups or write.operation != CREATE:
        return
    try:
        match (write.kind.resource, write.subresource):
            case ("serviceaccounts", "token"):
                _token(node, write, objects, authorizer)
            case ("podcertificaterequests.certificates.k8s.io", ""):
                _certificate(node, write, objects, authorizer)
    except Refused as refusal:
        raise forbidden(write, str(refusal)) from None


def _token(node: str, write: Admission, objects: Objects, authorizer: Authorizer) -> None:
    spec = (write.obj or {}).get("spec") or {}
    ref = spec.get("boundObjectRef") or {}
    if (ref.get("apiVersion"), ref.get("kind")) != ("v1", "Pod") or not ref.get("name"):
        raise Refused("node requested token not bound to a pod")
    if not ref.get("uid"):
        raise Refused("node requested token with a pod binding without a uid")
    pod = find(objects, "pods", write.namespace, ref["name"])
    if ref["uid"] != meta.uid(pod):
        raise Refused(
            f"the UID in the bound object reference ({ref['uid']}) does not match the UID in "
            "record. The object might have been deleted and then recreated"
        )
    if pod_state.node_name(pod) != node:
        raise Refused("node requested token bound to a pod scheduled on a different node")
    audiences = spec.get("audiences") or [""]
    if len(audiences) > 1:
        raise Refused("node may only request 0 or 1 audiences")
    if audiences[0] in _audiences(pod, objects):
        return
    if not _allowed(write, authorizer, "token-audience", audiences[0], write.name):
        raise Refused(
            f'{write.user.name} is not authorized to request tokens for audience "{audiences[0]}"'
        )


def _audiences(pod: Object, objects: Objects) -> Iterator[str]:
    """Yield the token audiences that the pod's projected volumes and CSI drivers request."""
    for volume in (pod.get("spec") or {}).get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            if "serviceAccountToken" in source:
                yield (source["serviceAccountToken"] or {}).get("audience") or ""
        driver = _csi_driver(pod, volume, objects)
        if driver is not None:
            for request in (driver.get("spec") or {}).get("tokenRequests") or ():
                yield request.get("audience") or ""


def _csi_driver(pod: Object, volume: Object, objects: Objects) -> Object | None:
    csi = volume.get("csi")
    claim = (volume.get("persistentVolumeClaim") or {}).get("claimName")
    if volume.get("ephemeral"):
        claim = f"{meta.name(pod)}-{volume.get('name')}"
    if claim:
        found = objects.get("persistentvolumeclaims", meta.namespace(pod), claim) or {}
        name = (found.get("spec") or {}).get("volumeName")
        bound = objects.get("persistentvolumes", "", name) if name else None
        csi = ((bound or {}).get("spec") or {}).get("csi")
    return objects.get("csidrivers.storage.k8s.io", "", csi["driver"]) if csi else None


def _certificate(node: str, write: Admission, objects: Objects, authorizer: Authorizer) -> None:
    spec = (write.obj or {}).get("spec") or {}
    if spec.get("nodeName") != node:
        raise Refused(
            f'PodCertificateRequest.Spec.NodeName="{spec.get("nodeName", "")}", which is not the '
            f'requesting node "{node}"'
        )
    pod = find(objects, "pods", write.namespace, spec.get("podName") or "")
    account_name = (pod.get("spec") or {}).get("serviceAccountName")
    who = f"{write.namespace}/{meta.name(pod)}"
    if pod_state.node_name(pod) != node:
        raise Refused(
            f'pod "{who}" is not running on node "{node}" named in the PodCertificateRequest'
        )
    if MIRROR in meta.annotations(pod):
        raise Refused(f'pod "{who}" is a mirror pod')
    if spec.get("serviceAccountName") != account_name:
        raise Refused(
            f'PodCertificateRequest for pod "{who}" contains serviceAccountName '
            f'("{spec.get("serviceAccountName", "")}") that differs from running pod '
            f'("{account_name}")'
        )
    account = find(objects, "serviceaccounts", write.namespace, str(account_name))
    for field, named in (
        ("nodeUID", find(objects, "nodes", "", node)),
        ("podUID", pod),
        ("serviceAccountUID", account),
    ):
        if spec.get(field) != meta.uid(named):
            raise errors.Conflict(
                kind=write.kind,
                name=write.name,
                message=f'spec.{field} of the request for pod "{who}" is not "{meta.uid(named)}"',
            )
    signer = spec.get("signerName") or ""
    if signer not in _signers(pod) and not _allowed(
        # Slashes would make a subresource of what follows.
        write, authorizer, "podcertificate-signer", signer.replace("/", ":"), str(account_name),
    ):  # fmt: skip
        raise Refused(
            f'pod "{who}" does not mount a podCertificate projected volume for signer "{signer}"'
        )


def _signers(pod: Object) -> Iterator[str]:
    for volume in (pod.get("spec") or {}).get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            yield (source.get("podCertificate") or {}).get("signerName") or ""


def _allowed(write: Admission, authorizer: Authorizer, what: str, resource: str, name: str) -> bool:
    """Return whether RBAC lets the kubelet request an audience or signer that the pod omits."""
    attributes = Attributes(
        write.user,
        f"request-serviceaccounts-{what}",
        is_resource=True,
        group=write.kind.group,
        resource=resource,
        namespace=write.namespace,
        name=name,
    )
    return authorizer.authorize(attributes).allowed
