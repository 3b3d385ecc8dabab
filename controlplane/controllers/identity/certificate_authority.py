"""Signs the certificates of CertificateSigningRequests."""

import datetime
from collections.abc import Sequence

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from podling.controlplane.controllers.identity import certificate_rules
from podling.kube.objects.meta import Object

BACKDATE = 300
"""Seconds by which certificates are backdated, because a peer's clock may be a little behind."""
LIFETIME = 365 * 24 * 3600
"""Longest validity of a certificate, in seconds (--cluster-signing-duration)."""
SHORTEST = 600

_KEY_USAGES = {
    "digital signature": "digital_signature", "signing": "digital_signature",
    "content commitment": "content_commitment", "key encipherment": "key_encipherment",
    "data encipherment": "data_encipherment", "key agreement": "key_agreement",
    "cert sign": "key_cert_sign", "crl sign": "crl_sign",
}  # fmt: skip
_NONE = dict.fromkeys(
    (*_KEY_USAGES.values(), "encipher_only", "decipher_only"),
    False,
)
_PURPOSES = {
    "any": ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,
    "client auth": ExtendedKeyUsageOID.CLIENT_AUTH,
    "server auth": ExtendedKeyUsageOID.SERVER_AUTH,
    "code signing": ExtendedKeyUsageOID.CODE_SIGNING,
    "email protection": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "s/mime": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "timestamping": ExtendedKeyUsageOID.TIME_STAMPING,
    "ocsp signing": ExtendedKeyUsageOID.OCSP_SIGNING,
}


class CertificateAuthority:
    """The cluster's CA, which signs approved CertificateSigningRequests."""

    def __init__(self, certificate: bytes, key: bytes) -> None:
        """`certificate` and `key` are the CA's own, both in PEM."""
        self._certificate = x509.load_pem_x509_certificate(certificate)
        loaded = serialization.load_pem_private_key(key, password=None)
        if not isinstance(loaded, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
            raise ValueError("the CA key must be an RSA or elliptic curve key")
        self._key = loaded

    def sign(self, request: Object, parsed: x509.CertificateSigningRequest, now: float) -> bytes:
        """Return a PEM certificate with the subject and names of `parsed`, and `request`'s usages
        and duration.
        """
        spec = request["spec"]
        seconds = min(max(spec.get("expirationSeconds") or LIFETIME, SHORTEST), LIFETIME)
        begin = datetime.datetime.fromtimestamp(now - BACKDATE, datetime.UTC)
        end = datetime.datetime.fromtimestamp(now + seconds, datetime.UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(parsed.subject)
            .issuer_name(self._certificate.subject)
            .public_key(parsed.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(begin)
            .not_valid_after(min(end, self._certificate.not_valid_after_utc))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()),
                critical=False,
            )
        )
        for extension, critical in _usages(spec.get("usages") or ()):
            builder = builder.add_extension(extension, critical=critical)
        if names := certificate_rules.alternative_names(parsed):
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        signed = builder.sign(self._key, hashes.SHA256())
        return signed.public_bytes(serialization.Encoding.PEM)


def _usages(usages: Sequence[str]) -> list[tuple[x509.ExtensionType, bool]]:
    found: list[tuple[x509.ExtensionType, bool]] = []
    if bits := {_KEY_USAGES[usage]: True for usage in usages if usage in _KEY_USAGES}:
        found.append((x509.KeyUsage(**{**_NONE, **bits}), True))
    if purposes := [_PURPOSES[usage] for usage in usages if usage in _PURPOSES]:
        found.append((x509.ExtendedKeyUsage(dict.fromkeys(purposes)), False))
    return found
