"""Certificates for simulations. They all use the same key and provide no security."""

from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from podling.tools.simulate.api_server import KEY


def authority() -> str:
    """Return the self-signed certificate of the cluster's CA, as PEM."""
    name = x509.Name.from_rfc4514_string("CN=simulation")
    begin, end = (datetime(year, 1, 1, tzinfo=UTC) for year in (2000, 2100))
    builder = x509.CertificateBuilder(name, name, KEY.public_key(), 1, begin, end)
    return builder.sign(KEY, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def signing_request(user: str) -> bytes:
    """A PKCS #10 request for a client certificate, as PEM."""
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string(f"CN={user}"))
    return builder.sign(KEY, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
