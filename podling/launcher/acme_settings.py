"""Turns ACME on or off for the whole cluster, for `podling up --acme-email` and `--acme-server`.

The ConfigMap is the only place of these settings. If each machine remembered them, its restart
would undo what was since changed on another.
"""

import json
import re
import ssl
from pathlib import Path

from publicsuffixlist import PublicSuffixList

from podling.aiokit.timing.clock import system_wall_clock
from podling.aiokit.tls import pem
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.errors import ClusterError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube import kinds
from podling.kube.objects import acme, names

SECONDS = 30.0
_EXAMPLES = "example.com", "example.net", "example.org"


def read_authorities(path: str) -> str:
    """Return the certificates in a file, without any key that is beside them."""
    try:
        found = pem.only(Path(path).read_bytes(), pem.CERTIFICATE).decode()
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=found)
    except OSError, ValueError:
        raise ClusterError(
            f"$SSL_CERT_FILE names {path}, which has no readable certificate"
        ) from None
    return found


def check_contact(email: str, server: str) -> None:
    """Raise ClusterError if the authority is Let's Encrypt, and would refuse this address."""
    if not re.match(r"https://[^/]+\.api\.letsencrypt\.org/", server, re.IGNORECASE):
        return
    domain = email.rpartition("@")[2].lower()
    suffixes = PublicSuffixList(accept_unknown=False, only_icann=True)
    is_well_formed = email.isascii() and not names.dns_subdomain_errors(domain)
    if domain in _EXAMPLES or not (is_well_formed and suffixes.privatesuffix(domain)):
        raise ClusterError(
            f"Let's Encrypt refuses the address {email}; give --acme-email one of your own, at a "
            "public domain"
        )


def store(
    layout: Layout, cluster: Cluster, email: str | None, server: str | None, authorities: str
) -> str:
    """Change what is not None, and return a line about the result. An empty `email` means off."""
    path = kinds.CONFIG_MAP.path(acme.NAMESPACE, acme.SETTINGS)

    def send(method: str, path: str, body: object = None) -> bytes:
        encoded = json.dumps(body).encode() if body else b""
        try:
            return session.request(method, cluster.api_address, cluster.api_port, path, encoded)
        except ProbeError as error:
            if error.status == 404:
                return b""
            raise ClusterError(f"cannot store the settings of ACME: {error}") from None

    with ApiProbe.of(layout).session(SECONDS) as session:
        if email == "":
            send("DELETE", path)
            return "ACME is off, so certificates are no longer renewed"
        stored = send("GET", path)
        old = acme.Settings.of(json.loads(stored)) if stored else acme.Settings("")
        settings = old._replace(email=email or old.email, given_at=str(system_wall_clock()))
        if not settings.email:
            raise ClusterError("--acme-server needs --acme-email, because ACME is off")
        if server is not None:
            settings = settings._replace(
                server=server or acme.LETS_ENCRYPT, authorities=authorities
            )
        if (settings.email, settings.server) != (old.email, old.server):
            check_contact(settings.email, settings.server)
        new = {"metadata": {"name": acme.SETTINGS}, "data": settings._asdict()}
        if not send("PUT", path, new):
            send("POST", kinds.CONFIG_MAP.path(acme.NAMESPACE), new)
    return f"certificates come from {settings.server}, for the account of {settings.email}"
