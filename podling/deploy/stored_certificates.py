"""Finds the certificate for a domain among a project's Secrets."""

import contextlib
from collections.abc import Iterable

from podling.deploy import domains
from podling.deploy.model import Tls
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


def choose(secrets: Iterable[Object], now: float, name: str, *, has_acme: bool) -> Tls | None:
    """Return the TLS settings for the domain `name`, or None if it can get no certificate.

    A valid certificate that the user has stored is preferred to one that the cluster orders by
    ACME.
    """
    ordered, ends = domains.by_acme(name), {}
    for secret in (each for each in secrets if each.get("type") == "kubernetes.io/tls"):
        if end := valid_until(secret, name, now):
            ends[meta.name(secret)] = end
    if has_acme and not ends.keys() - {ordered.secret}:
        return ordered
    best = max(ends, key=lambda each: (each != ordered.secret, ends[each]), default="")
    return Tls(best) if best else None


def valid_until(secret: Object, name: str, now: float) -> float:
    """Return when the Secret's certificate expires, or 0 if it is not valid for `name` now."""
    from podling.proxy.http_core import certificates  # Few projects need cryptography.
    from podling.proxy.routes import tls_secrets

    with contextlib.suppress(ValueError):
        return certificates.valid_until(tls_secrets.certificate(secret), name, now)
    return 0.0
