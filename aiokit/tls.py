"""Client TLS for servers with third-party certificates: webhooks, identity providers, clusters.

Those certificates were made for Go clients, so they are verified by the rules of crypto/x509,
whatever this Python's defaults are. From 3.13 on, Python refuses certificates without key
identifiers or key usage; before that, a chain had to end in a self-signed root.
"""

import ssl
from pathlib import Path

GRPC_HANDSHAKE_SECONDS = 20.0
"""Handshake timeout for gRPC servers, equal to that of gRPC clients. The library's default would
keep a peer without a certificate, and about 64 KiB for it, for two minutes.
"""


def verifying_context(*, cafile: Path | str = "", cadata: str = "") -> ssl.SSLContext:
    """Return a TLS context that trusts these PEM certificates (default: the system's trust store).

    The chain, validity period and host name are checked. Raises OSError if the certificates cannot
    be read or parsed.
    """
    context = ssl.create_default_context(cafile=cafile or None, cadata=cadata or None)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
