"""Reads the certificate of a TLS Secret."""

import base64

from podling.kube.objects.meta import Object
from podling.proxy.http_core import certificates
from podling.proxy.http_core.table import Certificate


def certificate(secret: Object) -> Certificate:
    """Return the Secret's certificate and key. Raises ValueError, with the reason, if unusable."""
    data = secret.get("data") or {}
    chain, key = (base64.b64decode(data.get(name) or "") for name in ("tls.crt", "tls.key"))
    return certificates.read(chain, key)
