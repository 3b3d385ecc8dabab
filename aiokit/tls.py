"""TLS to servers whose certificates others have issued: webhooks, identity providers, clusters.

Those certificates were made for clients in Go, so they are verified by the rules of crypto/x509,
whatever this Python's defaults are. From 3.13 on Python refuses certificates without key
identifiers or key usage; before it, a chain had to end in a self-signed root.
"""

import ssl
from pathlib import Path

GRPC_HANDSHAKE_SECONDS = 20.0
"""For servers of the gRPC library: as long as its clients wait. Its own limit would keep a peer
without a certificate, and some 64 KiB for it, for two minutes."""


def verifying_context(*, cafile: Path | str = "", cadata: str = "") -> ssl.SSLContext:
    """Trusts each of these PEM certificates; without any, the host's authorities.

    Chain, validity and host name are checked. Raises OSError if they cannot be read or parsed.
    """
    context = ssl.create_default_context(cafile=cafile or None, cadata=cadata or None)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
