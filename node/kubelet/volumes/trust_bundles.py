"""Builds the PEM file of a volume that projects ClusterTrustBundles. Pure."""

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import (
    TRUST_BUNDLE,
    MissingReferenceError,
    Sources,
)


def anchors(source: Object, sources: Sources) -> bytes:
    """Return the deduplicated certificates, in PEM, of the bundles that `source` selects.

    Raises MissingReferenceError if a required bundle does not exist.
    """
    found = {
        certificate.public_bytes(Encoding.PEM)
        for bundle in _selected(source, sources)
        for certificate in x509.load_pem_x509_certificates(bundle["spec"]["trustBundle"].encode())
    }
    return b"".join(sorted(found))


def _selected(source: Object, sources: Sources) -> list[Object]:
    bundles = [obj for (kind, _), obj in sources.objects.items() if kind == TRUST_BUNDLE]
    if name := source.get("name"):
        selected = [bundle for bundle in bundles if meta.name(bundle) == name]
        text = f'{TRUST_BUNDLE} "{name}" not found'
    else:
        signer = source.get("signerName")
        # Without a selector it is none, with an empty one all.
        labels = label_selectors.readable(source.get("labelSelector"))
        selected = [
            bundle
            for bundle in bundles
            if bundle["spec"].get("signerName") == signer and labels.matches(meta.labels(bundle))
        ]
        text = f"no {TRUST_BUNDLE} of the signer {signer} matches the label selector"
    if not selected and not source.get("optional"):
        raise MissingReferenceError(text)
    return selected
