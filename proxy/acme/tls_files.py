"""Makes keys, and reads and writes the TLS Secrets that hold certificates from ACME."""

import base64
import hashlib
from typing import NamedTuple

import orjson
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.http_core import certificates

SERVER = "podling.io/acme-server"
DIGEST = "podling.io/acme-digest"
"""Marks a Secret as the controller's, but only until somebody puts another certificate into it."""


class Validity(NamedTuple):
    """The wall times at which a certificate is due by its dates, expires, and begins."""

    due: float = 0.0
    end: float = 0.0
    start: float = 0.0


def validity(chain: str, key: str, hosts: tuple[str, ...]) -> Validity:
    """What cannot serve all of `hosts` counts as having expired long ago."""
    try:
        leaf = x509.load_pem_x509_certificate(certificates.read(chain.encode(), key.encode()).chain)
        names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return Validity()
    if not set(hosts) <= set(names.get_values_for_type(x509.DNSName)):
        return Validity()
    start, end = leaf.not_valid_before_utc.timestamp(), leaf.not_valid_after_utc.timestamp()
    return Validity(end - (end - start) / 3, end, start)


def identifier(chain: str) -> str:
    """Return the name of a certificate in RFC 9773, or "" if it cannot have one."""
    try:
        leaf = x509.load_pem_x509_certificate(chain.encode())
        issuer = leaf.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return ""
    # As in DER, the number has room for its sign.
    serial = leaf.serial_number.to_bytes(leaf.serial_number.bit_length() // 8 + 1, signed=True)
    return f"{_url_safe(key)}.{_url_safe(serial)}" if (key := issuer.key_identifier) else ""


def content(secret: Object) -> tuple[str, str]:
    """Return the chain and the key."""
    data = secret.get("data") or {}
    chain, key = (base64.b64decode(data.get(name) or "") for name in ("tls.crt", "tls.key"))
    return chain.decode(errors="replace"), key.decode(errors="replace")


def is_ours(secret: Object) -> bool:
    notes = meta.annotations(secret)
    is_adopted = any(name.startswith("cert-manager.io/") for name in notes)
    return not is_adopted and notes.get(DIGEST) == _digest(content(secret)[0])


def filled(secret: Object, chain: str, key: str, server: str) -> Object:
    """Return the Secret with this certificate. All else that it has stays."""
    notes = {**meta.annotations(secret), SERVER: server, DIGEST: _digest(chain)}
    files = {"tls.crt": chain, "tls.key": key}
    data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
    return {
        "type": "kubernetes.io/tls",
        **secret,
        "metadata": {**secret["metadata"], "annotations": notes},
        "data": (secret.get("data") or {}) | data,
    }


def new_key() -> str:
    key = ec.generate_private_key(ec.SECP256R1())
    form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    return key.private_bytes(*form, serialization.NoEncryption()).decode()


def thumbprint(key: str) -> str:
    """Return the thumbprint of RFC 7638. Raises ValueError unless the key is on P-256."""
    private = serialization.load_pem_private_key(key.encode(), None)
    if not isinstance(private, ec.EllipticCurvePrivateKey) or private.curve.name != "secp256r1":
        raise ValueError("the key of the ACME account must be on the curve P-256")
    point = private.public_key().public_numbers()
    x, y = (_url_safe(number.to_bytes(32)) for number in (point.x, point.y))
    members = orjson.dumps({"crv": "P-256", "kty": "EC", "x": x, "y": y})
    return _url_safe(hashlib.sha256(members).digest())


def _url_safe(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _digest(chain: str) -> str:
    return hashlib.sha256(chain.encode()).hexdigest()
