"""Checks the certificates and CA bundles that users give to the HTTP proxy."""

import functools

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from podling.proxy.http_core.table import Certificate


def check(certificate: Certificate) -> None:
    """Raise ValueError unless the chain is valid PEM and the key belongs to its first entry."""
    if problem := _problem(certificate):
        raise ValueError(problem)


def check_authorities(bundle: bytes) -> None:
    """Raise ValueError unless `bundle` has at least one certificate in PEM."""
    try:
        x509.load_pem_x509_certificates(bundle)
    except (ValueError, x509.InvalidVersion):
        raise ValueError("it has no valid PEM certificate") from None


@functools.lru_cache(maxsize=4096)
def _problem(certificate: Certificate) -> str:
    try:
        public = x509.load_pem_x509_certificates(certificate.chain)[0].public_key()
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        return "tls.crt has no valid PEM certificate"
    try:
        # The check of an RSA key takes up to 0.3 seconds, and OpenSSL does not rely on it.
        key = load_pem_private_key(certificate.key, None, unsafe_skip_rsa_key_validation=True)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return "tls.key has no valid, unencrypted PEM key"
    return "" if key.public_key() == public else "tls.key does not match tls.crt"
