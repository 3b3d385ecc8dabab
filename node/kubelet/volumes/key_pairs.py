"""Private keys of the types that a podCertificate source may name."""

from collections.abc import Callable, Mapping
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

PrivateKey = ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey | rsa.RSAPrivateKey

EXPONENT: Final = 65537
GENERATORS: Final[Mapping[str, Callable[[], PrivateKey]]] = {
    "RSA3072": lambda: rsa.generate_private_key(EXPONENT, 3072),
    "RSA4096": lambda: rsa.generate_private_key(EXPONENT, 4096),
    "ECDSAP256": lambda: ec.generate_private_key(ec.SECP256R1()),
    "ECDSAP384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "ECDSAP521": lambda: ec.generate_private_key(ec.SECP521R1()),
    "ED25519": ed25519.Ed25519PrivateKey.generate,
}


def generate(key_type: str) -> tuple[bytes, bytes]:
    """Return a new private key as PEM, and a DER certificate signing request that proves possession
    of it.
    """
    key = GENERATORS[key_type]()
    algorithm = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    signed = request.sign(key, algorithm)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return pem, signed.public_bytes(Encoding.DER)


def clean_chain(chain: str) -> bytes:
    """Return only the certificates of a PEM text, without any text between them."""
    found = x509.load_pem_x509_certificates(chain.encode())
    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in found)
