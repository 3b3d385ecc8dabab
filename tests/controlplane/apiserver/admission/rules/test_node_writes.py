import base64
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.admission.rules import node_writes
from podling.kube.objects import errors
from podling.kube.objects.meta import MIRROR, Object
from tests.controlplane.apiserver.admission.rules.writes import Existing, named, write
from tests.controlplane.apiserver.authorization.attributes import user

OWNER = {
    "apiVersion": "v1", "kind": "Node", "name": "n1", "uid": "uid-of-n1", "controller": True,
}  # fmt: skip
MINE = named("mine", "web", spec={"nodeName": "n1"})
OTHERS = named("others", "web", spec={"nodeName": "n2"})
EXISTING = Existing({"nodes": [named("n1")], "pods": [MINE, OTHERS]})


def mirror(owners: list[Object] | None = None, node: str = "n1", **spec: Any) -> Object:
    metadata = {
        "name": "static",
        "annotations": {MIRROR: "hash"},
        "ownerReferences": [OWNER] if owners is None else owners,
    }
    return {"metadata": metadata, "spec": {"nodeName": node, **spec}}


def labelled(*labels: str, **fields: Any) -> Object:
    return {"metadata": {"name": "n1", "labels": dict.fromkeys(labels, "x")}, **fields}


def signing_request(name: str, signer: str = "kubernetes.io/kubelet-serving") -> Object:
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    key = ec.generate_private_key(ec.SECP256R1())
    request = x509.CertificateSigningRequestBuilder(subject).sign(key, hashes.SHA256())
    text = base64.b64encode(request.public_bytes(Encoding.PEM)).decode()
    return {"metadata": {"name": "csr"}, "spec": {"signerName": signer, "request": text}}


CLAIM = named("c", "web", spec={"volumeName": "pv"}, status={"phase": "Bound"})
CSR = "certificatesigningrequests.certificates.k8s.io"


@pytest.mark.parametrize(
    "admission",
    [
        write("CREATE pods web/", mirror()),
        write("DELETE pods web/mine"),
        write("UPDATE pods/status web/mine", MINE | {"status": {"phase": "Running"}}, MINE),
        write("CREATE pods/eviction web/mine", named("mine")),
        write("CREATE nodes n1", labelled("kubernetes.io/hostname", "my-own", "example.com/a")),
        write("CREATE nodes n1", labelled(spec={"taints": [{"key": "a"}]})),
        write("UPDATE nodes n1", labelled("topology.kubernetes.io/zone"), labelled()),
        write("UPDATE nodes n1", labelled("sub.node.kubernetes.io/a"), labelled()),
        write("UPDATE nodes/status n1", labelled("k8s.io/old"), labelled("k8s.io/old", spec={})),
        write(
            "UPDATE persistentvolumeclaims/status web/c",
            CLAIM | {"status": {"phase": "Bound", "capacity": {"storage": "2Gi"}}},
            CLAIM,
        ),
        write("CREATE leases.coordination.k8s.io kube-node-lease/", named("n1")),
        write("UPDATE csinodes.storage.k8s.io n1", named("n1")),
        write("CREATE resourceslices.resource.k8s.io s", named("s", spec={"nodeName": "n1"})),
        write("UPDATE resourceslices.resource.k8s.io s", named("s")),
        write(f"CREATE {CSR} csr", signing_request("system:node:n1")),
        write(f"CREATE {CSR} csr", signing_request("anybody", "example.com/signer")),
        write("CREATE events web/e", named("e")),
        write("DELETE pods web/others", who=user("ann")),
    ],
)
def test_a_node_writes_what_is_its_own(admission: Admission) -> None:
    node_writes.check(admission, EXISTING)


@pytest.mark.parametrize(
    ("admission", "message"),
    [
        (
            write("CREATE pods web/p", named("p", spec={"nodeName": "n1"})),
            'pods "p" is forbidden: pod does not have "kubernetes.io/config.mirror" annotation, '
            'node "n1" can only create mirror pods',
        ),
        (
            write("CREATE pods web/", mirror(node="n2")),
            'pods "static" is forbidden: node "n1" can only create pods with spec.nodeName set to '
            "itself",
        ),
        (write("CREATE pods web/", mirror([])), "with an owner reference set to itself"),
        (write("CREATE pods web/", mirror([OWNER | {"name": "n2"}])), "with an owner reference"),
        (write("CREATE pods web/", mirror([OWNER, OWNER])), "with a single owner reference"),
        (write("CREATE pods web/", mirror([OWNER | {"controller": False}])), "with a controller"),
        (
            write("CREATE pods web/", mirror([OWNER | {"blockOwnerDeletion": True}])),
            "must not set blockOwnerDeletion on an owner reference",
        ),
        (
            write("CREATE pods web/", mirror([OWNER | {"uid": "old"}])),
            "node n1 UID mismatch: expected old got uid-of-n1",
        ),
        *(
            (write("CREATE pods web/", mirror(**spec)), f"create pods that reference {what}")
            for spec, what in (
                ({"serviceAccountName": "a"}, "serviceaccounts"),
                ({"volumes": [{"secret": {"secretName": "s"}}]}, "secrets"),
                ({"containers": [{"envFrom": [{"configMapRef": {"name": "c"}}]}]}, "configmaps"),
                ({"resourceClaims": [{"name": "c"}]}, "resourceclaims"),
                ({"volumes": [{"csi": {"driver": "d"}}]}, "csidrivers (via CSI volumes)"),
                (
                    {"volumes": [{"projected": {"sources": [{"serviceAccountToken": {}}]}}]},
                    "serviceaccounts (via projected volumes)",
                ),
            )
        ),
        (
            write("UPDATE pods web/mine", MINE, MINE),
            'unexpected operation "UPDATE", node "n1" can only create and delete mirror pods',
        ),
        (write("DELETE pods web/others"), "can only delete pods with spec.nodeName set to itself"),
        (
            write("UPDATE pods/status web/others", OTHERS, OTHERS),
            "can only update pod status for pods with spec.nodeName set to itself",
        ),
        (
            write("UPDATE pods/status web/mine", {"metadata": {"labels": {"a": "b"}}}, MINE),
            "cannot update labels through pod status",
        ),
        (
            write(
                "UPDATE pods/status web/mine",
                MINE | {"status": {"resourceClaimStatuses": [1]}},
                MINE,
            ),
            "cannot update resource claim statues",
        ),
        (
            write("CREATE pods/eviction web/others", named("others")),
            "node n1 can only evict pods with spec.nodeName set to itself",
        ),
        (
            write("CREATE pods/binding web/mine", named("mine")),
            "unexpected pod subresource \"binding\", only 'status' and 'eviction' are allowed",
        ),
        (
            write("UPDATE nodes/status n2", named("n2"), named("n2")),
            'nodes "n2" is forbidden: node "n1" is not allowed to modify node "n2"',
        ),
        (
            write(
                "CREATE nodes n1",
                labelled("node-restriction.kubernetes.io/b", "node-role.kubernetes.io/a", "own"),
            ),
            "is not allowed to set the following labels: node-restriction.kubernetes.io/b, "
            "node-role.kubernetes.io/a",
        ),
        (
            write("UPDATE nodes n1", labelled(), labelled("x.k8s.io/a")),
            "is not allowed to modify labels: x.k8s.io/a",
        ),
        (
            write("UPDATE nodes n1", labelled(), labelled(spec={"taints": [{"key": "a"}]})),
            'node "n1" is not allowed to modify taints',
        ),
        (
            write("UPDATE nodes n1", {"metadata": {"ownerReferences": [OWNER]}}, labelled()),
            'node "n1" is not allowed to modify ownerReferences',
        ),
        (write("UPDATE persistentvolumeclaims web/c", CLAIM, CLAIM), "may only update PVC status"),
        (
            write(
                "UPDATE persistentvolumeclaims/status web/c",
                CLAIM | {"status": {"phase": "Lost"}},
                CLAIM,
            ),
            "is not allowed to update fields other than status.quantity and status.conditions",
        ),
        (
            write("CREATE leases.coordination.k8s.io kube-node-lease/", named("n2")),
            "can only access node lease with the same name as the requesting node",
        ),
        (
            write("CREATE leases.coordination.k8s.io web/n1", named("n1")),
            'can only access leases in the "kube-node-lease" system namespace',
        ),
        (write("CREATE csinodes.storage.k8s.io n2", named("n2")), "can only access CSINode with"),
        (
            write(
                "DELETE resourceslices.resource.k8s.io s", old=named("s", spec={"nodeName": "n2"})
            ),
            "can only delete ResourceSlice with the same NodeName as the requesting node",
        ),
        (
            write(f"CREATE {CSR} csr", signing_request("system:node:n2")),
            "can only create a node CSR with CN=system:node:n1",
        ),
        (
            write(
                f"CREATE {CSR} csr",
                signing_request("a")
                | {
                    "spec": {
                        "signerName": "kubernetes.io/kubelet-serving",
                        "request": "bm90IFBFTQ==",
                    }
                },
            ),
            "unable to parse csr",
        ),
        (
            write("CREATE events web/e", named("e"), who=user("somebody", "system:nodes")),
            'events "e" is forbidden: could not determine node from user "somebody"',
        ),
    ],
)
def test_a_node_writes_nothing_else(admission: Admission, message: str) -> None:
    with pytest.raises(errors.Forbidden) as caught:
        node_writes.check(admission, EXISTING)
    assert message in caught.value.message


def test_a_pod_that_is_gone_is_not_found() -> None:
    with pytest.raises(errors.NotFound):
        node_writes.check(write("DELETE pods web/gone"), EXISTING)
