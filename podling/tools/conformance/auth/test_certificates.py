"""The certificates API group: CertificateSigningRequests, PodCertificateRequests, trust bundles."""

import base64
import uuid

import pytest

from podling.tools.conformance.certificates import DER, PEM, authority, request
from podling.tools.conformance.client import Client, Json, StatusError
from podling.tools.conformance.operations import additions, check_operations, contains
from podling.tools.conformance.workloads import NOWHERE, pod

API = "/apis/certificates.k8s.io/v1"


def annotated(word: str) -> Json:
    return {"metadata": {"annotations": {"a": word}}}


def resources(kube: Client) -> set[str]:
    return {resource["name"] for resource in kube.get(API)["resources"]}


@pytest.mark.upstream(
    "[sig-auth] Certificates API [Privileged:ClusterAdmin] should support CSR API operations [Conformance]",
    needs="A",
)
def test_signing_requests(kube: Client) -> None:
    path, signer = f"{API}/certificatesigningrequests", f"example.com/{uuid.uuid4().hex}"
    wanted = {
        "request": base64.b64encode(request("conformance").public_bytes(PEM)).decode(),
        "signerName": signer,
        "expirationSeconds": 3600,
        "usages": ["digital signature", "key encipherment", "server auth"],
    }

    def failed(word: str) -> Json:
        return {"status": {"conditions": [{"type": "Test", "status": "True", "reason": word}]}}

    check_operations(kube, path, {"spec": wanted}, change=annotated, status=failed)

    names = {f"certificatesigningrequests{sub}" for sub in ("", "/approval", "/status")}
    assert resources(kube) >= names
    made = kube.create(path, {"metadata": {"generateName": "conformance-"}, "spec": wanted})
    (found,) = kube.get(path, fieldSelector=f"spec.signerName={signer}")["items"]
    assert (found["metadata"]["uid"], found["spec"]["expirationSeconds"]) == (
        made["metadata"]["uid"],
        3600,
    )

    path += f"/{made['metadata']['name']}"
    patched = kube.patch(f"{path}/approval", failed("patched"))
    assert [one["type"] for one in patched["status"]["conditions"]] == ["Test"]
    approved = {"type": "Approved", "status": "True", "reason": "Test", "message": "Set by a test"}
    updated = kube.update_on_conflict(
        path, lambda csr: csr["status"]["conditions"].append(approved), "/approval"
    )
    assert [one["type"] for one in updated["status"]["conditions"]] == ["Test", "Approved"]
    assert kube.get(f"{path}/approval")["status"] == updated["status"]
    kube.delete(path)


@pytest.mark.upstream(
    "[sig-auth] PodCertificateRequest API [Privileged:ClusterAdmin] should support PodCertificateRequest API operations [Conformance]",
    needs="A",
)
def test_pod_certificate_requests(kube: Client, namespace: str) -> None:
    path = f"{API}/namespaces/{namespace}/podcertificaterequests"
    body = {
        "metadata": {"generateName": "conformance-"},
        "spec": {
            "signerName": "example.com/conformance",
            "podName": "a",
            "podUID": str(uuid.uuid4()),
            "serviceAccountName": "default",
            "serviceAccountUID": str(uuid.uuid4()),
            "nodeName": "a",
            "nodeUID": str(uuid.uuid4()),
            "maxExpirationSeconds": 86400,
            "stubPKCS10Request": base64.b64encode(request().public_bytes(DER)).decode(),
        },
    }
    assert resources(kube) >= {"podcertificaterequests", "podcertificaterequests/status"}
    check_operations(kube, path, body, change=annotated)

    # Once denied, a request is never changed again; hence one for each way of writing its status.
    denied = {"type": "Denied", "status": "True", "reason": "Test", "message": "Set by a test"}
    status = {"status": {"conditions": [{**denied, "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}
    for kind in ("put", "strategic", "merge", "json", "apply"):
        made = kube.create(path, body)
        name = made["metadata"]["name"]
        where = f"{path}/{name}/status"
        if kind == "put":
            kube.update(where, {**made, **status})
        elif kind == "json":
            kube.patch(
                where, [{"op": "add", "path": "/status", "value": {}}, *additions(status)], kind
            )
        elif kind == "apply":
            typed = {"apiVersion": "certificates.k8s.io/v1", "kind": "PodCertificateRequest"}
            kube.patch(
                where,
                {**typed, "metadata": {"name": name}, **status},
                kind,
                fieldManager="conformance",
            )
        else:
            kube.patch(where, status, kind)
        assert contains(kube.get(where), status), kind


def check_expiration(kube: Client, namespace: str, seconds: int, complaint: str) -> None:
    """Check that a pod is rejected if it requests a certificate lifetime of `seconds`."""
    certificate = {
        "signerName": "example.com/conformance",
        "keyType": "ECDSAP256",
        "credentialBundlePath": "bundle.pem",
        "maxExpirationSeconds": seconds,
    }
    volume = {"name": "a", "projected": {"sources": [{"podCertificate": certificate}]}}
    body = {"metadata": {"name": "a"}, "spec": pod(volumes=[volume], **NOWHERE)}
    with pytest.raises(StatusError, match=f"if provided, maxExpirationSeconds must be {complaint}"):
        kube.create(f"/api/v1/namespaces/{namespace}/pods", body)


@pytest.mark.upstream(
    "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] MaxExpirationSeconds validations should reject pod creation when MaxExpirationSeconds exceeds maximum (91d) [MinimumKubeletVersion:1.37] [Conformance]",
    needs="A",
)
def test_certificate_for_too_long(kube: Client, namespace: str) -> None:
    check_expiration(kube, namespace, 91 * 24 * 3600 + 1, "<= 7862400")


@pytest.mark.upstream(
    "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] MaxExpirationSeconds validations should reject pod creation when MaxExpirationSeconds is less than minimum (1h) [MinimumKubeletVersion:1.37] [Conformance]",
    needs="A",
)
def test_certificate_for_too_short(kube: Client, namespace: str) -> None:
    check_expiration(kube, namespace, 3599, ">= 3600")


@pytest.mark.upstream(
    "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] CRUD Tests certificates.k8s.io/v1 ClusterTrustBundles [MinimumKubeletVersion:1.37] [Conformance]",
    needs="A",
)
def test_trust_bundles(kube: Client) -> None:
    body = {"spec": {"trustBundle": authority("conformance.example.com")[0].decode()}}
    check_operations(kube, f"{API}/clustertrustbundles", body, change=annotated)
