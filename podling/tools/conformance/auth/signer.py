"""Publishes trust bundles and answers PodCertificateRequests, as a signer's controller does."""

import base64
import datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from podling.tools.conformance.certificates import PEM, authority, named
from podling.tools.conformance.client import Client, Json, eventually

API = "/apis/certificates.k8s.io/v1"
PATH_OVERRIDE = "spiffe/path-overriding"


class Signer:
    """A certificate signer for the pods of one namespace."""

    def __init__(self, kube: Client, namespace: str) -> None:
        self._kube = kube
        self._namespace = namespace
        self.name = f"conformance.test/{namespace}"
        self.certificate, self._key = authority("conformance.test")

    def publish(
        self, suffix: str, pem: bytes = b"", *, signer: str | None = None, **labels: str
    ) -> Json:
        """Create a ClusterTrustBundle, by default with a new CA certificate and this signer's name.

        Pass `signer` for another signer name, or an empty string for none.
        """
        signer = self.name if signer is None else signer
        name = f"{signer.replace('/', ':')}:{suffix}" if signer else f"{self._namespace}.{suffix}"
        spec = {"signerName": signer, "trustBundle": (pem or authority(suffix)[0]).decode()}
        metadata = {"name": name, "labels": {"test": self._namespace, **labels}}
        return self._kube.create(f"{API}/clustertrustbundles", {"metadata": metadata, "spec": spec})

    def issue(self, pod: str) -> None:
        """Wait for a pod's PodCertificateRequest and issue it with the longest allowed lifetime."""
        path = f"{API}/namespaces/{self._namespace}/podcertificaterequests"
        (request,) = eventually(
            lambda: [one for one in self._kube.get(path)["items"] if one["spec"]["podName"] == pod],
            f"a request for {pod}",
            within=60,
        )
        begin = datetime.datetime.now(datetime.UTC).replace(microsecond=0) - datetime.timedelta(
            minutes=2
        )
        end = begin + datetime.timedelta(seconds=request["spec"]["maxExpirationSeconds"])
        issued = {"type": "Issued", "status": "True", "reason": "Test", "message": "Set by a test"}
        request["status"] = {
            "conditions": [{**issued, "lastTransitionTime": begin.isoformat()}],
            "certificateChain": self._sign(request["spec"], begin, end),
            "notBefore": begin.isoformat(),
            "beginRefreshAt": (begin + (end - begin) / 2).isoformat(),
            "notAfter": end.isoformat(),
        }
        self._kube.update(f"{path}/{request['metadata']['name']}/status", request)

    def _sign(self, spec: Json, begin: datetime.datetime, end: datetime.datetime) -> str:
        key = x509.load_der_x509_csr(base64.b64decode(spec["stubPKCS10Request"])).public_key()
        usual = f"ns/{self._namespace}/sa/{spec['serviceAccountName']}"
        path = spec.get("unverifiedUserAnnotations", {}).get(PATH_OVERRIDE, usual)
        identity = x509.UniformResourceIdentifier(f"spiffe://cluster.local/{path}")
        return (
            x509.CertificateBuilder(
                named("conformance.test"),
                named(spec["podName"]),
                key,
                x509.random_serial_number(),
                begin,
                end,
            )
            .add_extension(x509.SubjectAlternativeName([identity]), critical=False)
            .sign(serialization.load_pem_private_key(self._key, None), hashes.SHA256())
            .public_bytes(PEM)
            .decode()
        )
