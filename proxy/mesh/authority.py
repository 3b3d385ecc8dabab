"""The CA of the mesh, and the requests that it signs.

It is not the cluster's CA, so nothing but the mesh accepts its certificates.
"""

import datetime
import hashlib

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

LIFETIME = 6 * 3600.0
BACKDATE = 300.0
"""Seconds by which certificates are backdated, because a peer's clock may be a little behind."""
_CA_SECONDS = 3650 * 24 * 3600.0
_PEM = serialization.Encoding.PEM


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


_ISSUER, _SUBJECT = _name("podling-mesh-ca"), _name("podling-mesh")


def new_request(spiffe_name: str) -> tuple[bytes, bytes]:
    """Return a PKCS#10 request for this name, and its new key, both in PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    names = x509.SubjectAlternativeName([x509.UniformResourceIdentifier(spiffe_name)])
    builder = x509.CertificateSigningRequestBuilder().subject_name(_SUBJECT)
    request = builder.add_extension(names, critical=False).sign(key, hashes.SHA256())
    private = key.private_bytes(
        _PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return request.public_bytes(_PEM), private


def read_request(pem: bytes) -> tuple[str, ec.EllipticCurvePublicKey]:
    """Return the SPIFFE name and the key of a request. Raises ValueError."""
    request = x509.load_pem_x509_csr(pem)
    key = request.public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey) or not request.is_signature_valid:
        raise ValueError("the request is not signed with its own elliptic-curve key")
    lists = (one.value for one in request.extensions)
    names = [one for each in lists if isinstance(each, x509.SubjectAlternativeName) for one in each]
    if len(names) != 1 or not isinstance(names[0], x509.UniformResourceIdentifier):
        raise ValueError("the request must have exactly one name, which is a URI")
    return names[0].value, key


def read_chain(pem: bytes) -> tuple[float, bytes]:
    """Return when a signed certificate ends, and the certificate of its CA. Raises ValueError."""
    signed, issuer = x509.load_pem_x509_certificates(pem)
    return signed.not_valid_after_utc.timestamp(), issuer.public_bytes(_PEM)


class Authority:
    """Signs with a key that is derived from `secret`, so that it needs no storage."""

    def __init__(self, secret: bytes) -> None:
        # A number of 255 bits is below the order of the curve.
        drawn = int.from_bytes(hashlib.sha256(b"podling mesh authority\0" + secret).digest())
        self._key = ec.derive_private_key((drawn >> 1) + 1, ec.SECP256R1())

    def sign(self, name: str, node: str, key: ec.EllipticCurvePublicKey, now: float) -> bytes:
        """Return the client certificate with which `node` speaks as `name`, and then the CA's."""
        own = self._key.public_key()
        names = [x509.UniformResourceIdentifier(name), x509.DNSName(node)]
        signed = (
            _builder(_SUBJECT, key, now, LIFETIME, authority=False)
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(own), critical=False)
        )
        issuer = _builder(_ISSUER, own, now, _CA_SECONDS, authority=True)
        chain = (one.sign(self._key, hashes.SHA256()) for one in (signed, issuer))
        return b"".join(one.public_bytes(_PEM) for one in chain)


def _builder(
    subject: x509.Name,
    key: ec.EllipticCurvePublicKey,
    now: float,
    seconds: float,
    *,
    authority: bool,
) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=not authority,
        key_cert_sign=authority,
        crl_sign=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder(_ISSUER, subject, key, x509.random_serial_number())
        .not_valid_before(datetime.datetime.fromtimestamp(now - BACKDATE, datetime.UTC))
        .not_valid_after(datetime.datetime.fromtimestamp(now + seconds, datetime.UTC))
        .add_extension(x509.BasicConstraints(ca=authority, path_length=None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )
