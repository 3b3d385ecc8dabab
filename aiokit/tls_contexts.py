"""TLS contexts that several components need. For third-party certificates, see `tls`."""

import ssl
from pathlib import Path


def serving_context(
    certificate: Path | str,
    key: Path | str,
    client_ca: Path | str | None,
    verify_mode: ssl.VerifyMode,
) -> ssl.SSLContext:
    """Return a server's context. `verify_mode` applies only with a `client_ca`. Raises OSError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.load_cert_chain(certificate, key)
    if client_ca is not None:
        context.load_verify_locations(client_ca)
        context.verify_mode = verify_mode
    return context


def mutual_context(certificate: Path, key: Path, server_ca: Path) -> ssl.SSLContext:
    """Return a client's context that has a certificate and trusts one CA. Raises OSError."""
    context = ssl.create_default_context(cafile=server_ca)
    context.load_cert_chain(certificate, key)
    return context


def unverified_context() -> ssl.SSLContext:
    """Return a client's context that accepts any server. It skips the slow load of system CAs."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
