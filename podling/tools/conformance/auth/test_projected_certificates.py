"""Pod certificates, which the kubelet requests and projects into a volume."""

from cryptography import x509

from podling.tools.conformance.auth.signer import PATH_OVERRIDE, Signer
from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import log
from podling.tools.conformance.workloads import IMAGE, pod

TLS = """
import socket, ssl, sys

def context(side):
    made = ssl.SSLContext(side)
    made.check_hostname, made.verify_mode = False, ssl.CERT_REQUIRED
    made.load_cert_chain("/run/tls/own.pem")
    made.load_verify_locations("/run/tls/trusted.pem")
    return made
"""
SERVER = """
with context(ssl.PROTOCOL_TLS_SERVER).wrap_socket(socket.create_server(("", 8443)), True) as server:
    print("done")
    while True:
        with server.accept()[0] as client:
            client.sendall(client.getpeercert()["subjectAltName"][0][1].encode())
"""
CLIENT = """
connection = socket.create_connection((sys.argv[1], 8443))
print(context(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(connection).recv().decode())
print("done")
"""


def run(
    kube: Client, namespace: str, signer: Signer, name: str, command: list[str], **source: object
) -> str:
    """Run a pod with a projected certificate and return what it prints before the line "done"."""
    bundle = signer.publish(name, signer.certificate)["metadata"]["name"]
    own = {"signerName": signer.name, "keyType": "ECDSAP256", "credentialBundlePath": "own.pem"}
    sources = [
        {"podCertificate": own | source},
        {"clusterTrustBundle": {"name": bundle, "path": "trusted.pem"}},
    ]
    main = {
        "name": "main",
        "image": IMAGE,
        "command": command,
        "volumeMounts": [{"name": "tls", "mountPath": "/run/tls"}],
    }
    spec = pod(
        main,
        restartPolicy="OnFailure",
        volumes=[{"name": "tls", "projected": {"sources": sources}}],
    )
    kube.create(f"/api/v1/namespaces/{namespace}/pods", {"metadata": {"name": name}, "spec": spec})
    signer.issue(name)
    eventually(lambda: log(kube, namespace, name).endswith("done\n"), f"{name} has run", within=60)
    return log(kube, namespace, name).removesuffix("done\n")


@upstream_cases(
    "annotations",
    (
        "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should allow server and client pods to establish an mTLS connection [MinimumKubeletVersion:1.37] [Conformance]",
        {},
    ),
    (
        "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should honor UserAnnotations for SPIFFE URI path [MinimumKubeletVersion:1.37] [Conformance]",
        {PATH_OVERRIDE: "workload/custom"},
    ),
    needs="R",
)
def test_mutual_tls(kube: Client, namespace: str, signer: Signer, annotations: Json) -> None:
    """The server answers with the identity in the client's certificate."""
    run(kube, namespace, signer, "server", ["python3", "-uc", TLS + SERVER])
    path = f"/api/v1/namespaces/{namespace}/pods/server"
    address = eventually(lambda: kube.get(path)["status"]["podIP"], "its address")
    client = ["python3", "-c", TLS + CLIENT, address]
    seen = run(kube, namespace, signer, "client", client, userAnnotations=annotations)
    identity = annotations.get(PATH_OVERRIDE, f"ns/{namespace}/sa/default")
    assert seen == f"spiffe://cluster.local/{identity}\n"


@upstream_cases(
    ("source", "hours"),
    (
        "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] MaxExpirationSeconds validations should issue certificate with default life time (24h) when MaxExpirationSeconds is not set [MinimumKubeletVersion:1.37] [Conformance]",
        {},
        24,
    ),
    (
        "[sig-auth] Projected PodCertificate [FeatureGate:PodCertificateRequest] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] MaxExpirationSeconds validations should issue certificate with specified duration (1h) when MaxExpirationSeconds is set [MinimumKubeletVersion:1.37] [Conformance]",
        {"maxExpirationSeconds": 3600},
        1,
    ),
    needs="R",
)
def test_lifetime(kube: Client, namespace: str, signer: Signer, source: Json, hours: int) -> None:
    command = ["sh", "-c", "cat /run/tls/own.pem; echo done"]
    found = x509.load_pem_x509_certificate(
        run(kube, namespace, signer, "a", command, **source).encode()
    )
    assert (found.not_valid_after_utc - found.not_valid_before_utc).total_seconds() == hours * 3600
