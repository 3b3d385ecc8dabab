"""Checks the certificates and CA bundles that users give to the HTTP proxy, and chooses one."""

import functools
import itertools

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from podling.aiokit.tls import pem
from podling.proxy.http_core.routing import by_host
from podling.proxy.http_core.table import Certificate, Site

_CURVES = ("secp256r1", "secp384r1", "secp521r1")
"""The curves with which TLS 1.3 can sign."""
_OTHER_KEYS = rsa.RSAPublicKey, ed25519.Ed25519PublicKey, ed448.Ed448PublicKey


def read(chain: bytes, key: bytes) -> Certificate:
    """Return a certificate as OpenSSL reads it. Raises ValueError if it cannot be served."""
    certificate, problem = _read(chain, key)
    if problem:
        raise ValueError(problem)
    return certificate


def choose(site: Site, name: str, now: float) -> Certificate | None:
    """Return the most specific certificate for a name, or if that has expired, a valid one."""
    matching = by_host(site.certificates, name, site.one_label_wildcards)
    first = next(matching, site.default_certificate)
    if first is None or now <= _leaf(first).not_valid_after_utc.timestamp():
        return first
    spare = by_host(site.spare_certificates, name, site.one_label_wildcards)
    others = itertools.chain(*spare, matching)
    return next((each for each in others if _is_valid(_leaf(each), name, now)), first)


def valid_until(certificate: Certificate, name: str, now: float) -> float:
    """Return the end of a certificate that is valid for this name now, or else 0."""
    leaf = _leaf(certificate)
    return leaf.not_valid_after_utc.timestamp() if _is_valid(leaf, name, now) else 0.0


@functools.lru_cache(maxsize=4096)
def _leaf(certificate: Certificate) -> x509.Certificate:
    return x509.load_pem_x509_certificate(certificate.chain)


def _is_valid(leaf: x509.Certificate, name: str, now: float) -> bool:
    try:
        names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return False
    covered = {each.lower(): True for each in names.get_values_for_type(x509.DNSName)}
    is_current = (
        leaf.not_valid_before_utc.timestamp() <= now <= leaf.not_valid_after_utc.timestamp()
    )
    return is_current and any(by_host(covered, name, one_label=True))


def is_incomplete(certificate: Certificate, chain: bytes) -> bool:
    """Whether `read` has left out a damaged certificate of `chain`."""
    return certificate.chain.count(b"BEGIN CERTIFICATE") < chain.count(b"BEGIN CERTIFICATE")


def check_authorities(bundle: bytes) -> None:
    """Raise ValueError unless `bundle` has at least one certificate in PEM."""
    try:
        x509.load_pem_x509_certificates(pem.only(bundle, pem.CERTIFICATE))
    except ValueError, x509.InvalidVersion:
        raise ValueError("it has no valid PEM certificate") from None


@functools.lru_cache(maxsize=4096)
def _read(chain: bytes, key: bytes) -> tuple[Certificate, str]:
    certificate = Certificate(pem.only(chain, pem.CERTIFICATE), pem.only(key, "PRIVATE KEY"))
    return certificate, _problem(certificate)


def _problem(certificate: Certificate) -> str:
    try:
        chain = x509.load_pem_x509_certificates(certificate.chain)
        public = chain[0].public_key()
    except ValueError, UnsupportedAlgorithm, x509.InvalidVersion:
        return "tls.crt has no valid PEM certificate"
    try:
        # The check of an RSA key takes up to 0.3 seconds, and OpenSSL does not rely on it.
        key = load_pem_private_key(certificate.key, None, unsafe_skip_rsa_key_validation=True)
    except ValueError, TypeError, UnsupportedAlgorithm:
        return "tls.key has no valid, unencrypted PEM key"
    if key.public_key() != public:
        return "tls.key does not match tls.crt"
    is_on_curve = isinstance(public, ec.EllipticCurvePublicKey) and public.curve.name in _CURVES
    if not (is_on_curve or isinstance(public, _OTHER_KEYS)):
        return "OpenSSL refuses it: its key must be RSA, P-256, P-384, P-521 or EdDSA"
    try:
        weakness = next(filter(None, map(_weakness, chain)), "")
    except ValueError, UnsupportedAlgorithm:
        weakness = "a key or signature of an unknown kind"
    return weakness and f"OpenSSL refuses it: its chain has {weakness}"


def _weakness(certificate: x509.Certificate) -> str:
    """Return what is below OpenSSL's security level 2, which Python sets."""
    key = certificate.public_key()
    if isinstance(key, rsa.RSAPublicKey) and key.key_size < 2048:
        return f"a key of {key.key_size} bits, and needs at least 2048"
    if isinstance(key, ec.EllipticCurvePublicKey) and key.key_size < 224:
        return f"a key on the curve {key.curve.name}"
    digest = certificate.signature_hash_algorithm
    # Nobody relies on a root's own signature.
    if digest and digest.digest_size < 28 and certificate.issuer != certificate.subject:
        return f"a signature with {digest.name.upper()}, and needs SHA-256"
    return ""
