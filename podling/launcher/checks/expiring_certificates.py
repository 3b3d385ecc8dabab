"""Finds the certificates of Ingresses that have expired or soon will, for `podling status`.

They are no problem of the cluster, so they do not fail `--check`.
"""

import base64
import contextlib
from functools import partial
from typing import NamedTuple

from cryptography import x509

from podling.aiokit.tls import pem
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.launcher.checks.stuck_objects import ASK_SECONDS

NOTICE_SECONDS = 14 * 86400
"""A short-lived certificate is named only in the last quarter of its life, when renewal is late."""


class Expiring(NamedTuple):
    secret: str
    not_after: str
    expired: bool

    def __str__(self) -> str:
        verb = "expired" if self.expired else "expires"
        return f"the Ingress certificate in Secret {self.secret} {verb} at {self.not_after}"


def find(layout: Layout, cluster: Cluster, now: float) -> list[Expiring]:
    """Other checks report an API that does not answer, and Events an unusable Secret."""
    found = []
    with contextlib.suppress(ProbeError), ApiProbe.of(layout).session(ASK_SECONDS) as session:
        get = partial(session.get_json, cluster.api_address, cluster.api_port)
        named = {
            (meta.namespace(ingress), entry["secretName"])
            for ingress in get(f"{kinds.INGRESS.path()}?resourceVersion=0")["items"]
            for entry in ingress["spec"].get("tls") or ()
            if entry.get("secretName")
        }
        if cluster.ingress_default_certificate:
            named.add(meta.split_key(cluster.ingress_default_certificate))
        for namespace, name in sorted(named):
            try:
                found.append(expiring(get(kinds.SECRET.path(namespace, name)), now))
            except ProbeError as error:
                if not error.status:
                    raise
    return list(filter(None, found))


def leaf(secret: Object) -> x509.Certificate | None:
    """Return the first certificate of a Secret, or None if it has none that can be read."""
    chain = base64.b64decode((secret.get("data") or {}).get("tls.crt") or "")
    try:
        return x509.load_pem_x509_certificate(pem.only(chain, pem.CERTIFICATE))
    except ValueError, x509.InvalidVersion:
        return None


def expiring(secret: Object, now: float) -> Expiring | None:
    if (first := leaf(secret)) is None:
        return None
    end = first.not_valid_after_utc
    left = end.timestamp() - now
    if left > min(NOTICE_SECONDS, (end - first.not_valid_before_utc).total_seconds() / 4):
        return None
    return Expiring(meta.key(secret), f"{end:%Y-%m-%dT%H:%M:%SZ}", left < 0)
