"""Checks the certificates and CA bundles that users give to the HTTP proxy."""

import contextlib
import functools
import ssl

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from podling.aiokit import pem
from podling.proxy.http_core import tls_contexts
from podling.proxy.http_core.table import Certificate


def read(chain: bytes, key: bytes) -> Certificate:
    """Return a certificate as OpenSSL reads it. Raises ValueError if no handshake works with it."""
    certificate, problem = _read(chain, key)
    if problem:
        raise ValueError(problem)
    return certificate


def is_incomplete(certificate: Certificate, chain: bytes) -> bool:
    """Whether `read` has left out a damaged certificate of `chain`."""
    return certificate.chain.count(b"BEGIN CERTIFICATE") < chain.count(b"BEGIN CERTIFICATE")


def check_authorities(bundle: bytes) -> None:
    """Raise ValueError unless `bundle` has at least one certificate in PEM."""
    try:
        x509.load_pem_x509_certificates(pem.only(bundle, pem.CERTIFICATE))
    except (ValueError, x509.InvalidVersion):
        raise ValueError("it has no valid PEM certificate") from None


@functools.lru_cache(maxsize=4096)
def _read(chain: bytes, key: bytes) -> tuple[Certificate, str]:
    certificate = Certificate(pem.only(chain, pem.CERTIFICATE), pem.only(key, "PRIVATE KEY"))
    return certificate, _problem(certificate)


def _problem(certificate: Certificate) -> str:
    try:
        chain = x509.load_pem_x509_certificates(certificate.chain)
        public = chain[0].public_key()
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        return "tls.crt has no valid PEM certificate"
    try:
        # The check of an RSA key takes up to 0.3 seconds, and OpenSSL does not rely on it.
        key = load_pem_private_key(certificate.key, None, unsafe_skip_rsa_key_validation=True)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return "tls.key has no valid, unencrypted PEM key"
    if key.public_key() != public:
        return "tls.key does not match tls.crt"
    try:
        if not all(map(_is_ordinary, chain)):
            _shake_hands(certificate)
    except ssl.SSLError as error:
        reason = str(error.reason).lower().replace("_", " ")
        advice = "use an RSA key of 2048 bits or more, P-256 or P-384, and SHA-256 signatures"
        return f"OpenSSL refuses it ({reason}); {advice}"
    return ""


def _is_ordinary(certificate: x509.Certificate) -> bool:
    """Whether every OpenSSL accepts it. A trial takes milliseconds, too long for thousands."""
    try:
        key, digest = certificate.public_key(), certificate.signature_hash_algorithm
    except (ValueError, UnsupportedAlgorithm):
        return False
    if isinstance(key, ec.EllipticCurvePublicKey):
        is_strong = key.curve.name in ("secp256r1", "secp384r1")
    else:
        is_strong = isinstance(key, rsa.RSAPublicKey) and key.key_size >= 2048
    return is_strong and digest is not None and digest.digest_size >= 32


def _shake_hands(certificate: Certificate) -> None:
    """Answer a client's hello, by which OpenSSL has judged the key and the chain."""
    context = tls_contexts.accepting(None)
    tls_contexts.load(context, certificate)
    hello = ssl.MemoryBIO()
    hello.write(_client_hello())
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(hello, ssl.MemoryBIO(), server_side=True).do_handshake()


@functools.cache
def _client_hello() -> bytes:
    hello = ssl.MemoryBIO()
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(
        ssl.MemoryBIO(), hello, server_hostname="localhost"
    )
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return hello.read()
