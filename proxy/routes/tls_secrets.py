"""Reads the certificate of a TLS Secret."""

import base64

from podling.kube.objects.meta import Object
from podling.proxy.http_core import certificates
from podling.proxy.http_core.table import Certificate


def certificate(secret: Object) -> Certificate:
    """Return the Secret's certificate and key. Raises ValueError, with the reason, if unusable."""
    data = secret.get("data") or {}
    found = Certificate(*(base64.b64decode(data.get(key) or "") for key in ("tls.crt", "tls.key")))
    certificates.check(found)
    return found
