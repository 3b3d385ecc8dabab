"""Self-signed certificates for tests."""

import base64
import datetime
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from podling.proxy.http_core.table import Certificate


def self_signed(*hosts, key=None, since=1.6e9, until=4.1e9, serial=1, issuer_key=b""):
    key = key or ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string(f"CN={hosts[0]}")
    times = [datetime.datetime.fromtimestamp(each, datetime.UTC) for each in (since, until)]
    builder = x509.CertificateBuilder(name, name, key.public_key(), serial, *times)
    builder = builder.add_extension(x509.SubjectAlternativeName(map(x509.DNSName, hosts)), False)
    if issuer_key:
        builder = builder.add_extension(x509.AuthorityKeyIdentifier(issuer_key, None, None), False)
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    private = key.private_bytes(pem, form, serialization.NoEncryption())
    return Certificate(builder.sign(key, hashes.SHA256()).public_bytes(pem), private)


def trusting(certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=certificate.chain.decode())
    return context


def secret(name, data, namespace="default"):
    """Return a Secret with a certificate, or with any keys and bytes."""
    if isinstance(data, Certificate):
        data = {"tls.crt": data.chain, "tls.key": data.key}
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    metadata = {"namespace": namespace, "name": name}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded}
