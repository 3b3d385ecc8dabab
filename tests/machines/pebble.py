"""Debian's `pebble` as an authority for ACME, with a name server, on a machine of a `Lan`.

    with pebble.running(lan[9]) as authority:
        authority.serve(lan[1])
        authority.point("shop.example.com", lan[1].address)
        lan[1](f"podling up --advertise {lan[1].address} {authority.options}")

For a cluster without --advertise, run it on that cluster's machine, with the first of its
--ingress-ports as `http_port`, and point the names at 127.0.0.1.
"""

import contextlib
import json
import shlex
import shutil
import socket
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator

import pytest

from tests.e2e.waiting import fetch_directly
from tests.machines.lan import HOME, Machine
from tests.waiting import eventually

ACME_PORT, ROOTS_PORT, NAMES_PORT = 14000, 15000, 8055
ROOTS = f"{HOME}/pebble-roots.pem"
"""On each machine that is served, this verifies both the authority and what it has issued."""


class Pebble:
    """A running authority. A name has no address until `point` gives it one."""

    def __init__(self, host: Machine) -> None:
        self._host = host
        self.folder = host.home / "pebble"
        self.options = "--acme-email admin@example.com "
        self.options += f"--acme-server https://{host.address}:{ACME_PORT}/dir"
        """The options of `podling up`."""
        self.roots = ""

    def serve(self, *machines: Machine) -> None:
        """Give machines the name server and $SSL_CERT_FILE. Repeat this after a reboot."""
        for machine in machines:
            (machine.home / "pebble-roots.pem").write_text(self.roots)
            (machine.home / "pebble-resolv.conf").write_text(f"nameserver {self._host.address}\n")
            machine.root(f"mount --bind {HOME}/pebble-resolv.conf /etc/resolv.conf")
            machine.profile += f"; export SSL_CERT_FILE={ROOTS}"

    def point(self, name: str, *addresses: str) -> None:
        """Replace the A records of a name."""
        names = f"http://127.0.0.1:{NAMES_PORT}"
        self._call(f"{names}/clear-a", {"host": name})
        if addresses:
            self._call(f"{names}/add-a", {"host": name, "addresses": addresses})

    def orders(self) -> int:
        return self.log().count("Added order ")

    def certificates(self) -> int:
        return self.log().count("Issued certificate serial ")

    def log(self) -> str:
        return (self.folder / "log").read_text()

    def trusting(self) -> ssl.SSLContext:
        """The context of a client that accepts what this authority issues."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=self.roots)
        return context

    def _call(self, url: str, body: object = None) -> str:
        def there() -> str:
            data = json.dumps(body).encode() if body else None
            return fetch_directly(urllib.request.Request(url, data), context, timeout=60)

        context = self.trusting()
        return self._host.call(there)

    def _is_ready(self) -> bool:
        def there() -> None:
            for port in (ACME_PORT, ROOTS_PORT, NAMES_PORT):
                socket.create_connection(("127.0.0.1", port), 60).close()

        try:
            self._host.call(there)
        except ConnectionError:
            return False
        return True


@contextlib.contextmanager
def running(host: Machine, *, lifetime: int = 90 * 86400, http_port: int = 80) -> Iterator[Pebble]:
    """`lifetime` is that of the certificates, in seconds. Every order is validated anew."""
    if not shutil.which("pebble"):
        pytest.skip("pebble is not installed")
    authority = Pebble(host)
    authority.folder.mkdir()
    authority.folder.chmod(0o777)
    make = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble "
        f"-addext subjectAltName=IP:{host.address} -keyout key.pem -out own.pem"
    )
    subprocess.run(shlex.split(make), cwd=authority.folder, check=True, capture_output=True)
    (authority.folder / "key.pem").chmod(0o644)
    config = {
        "listenAddress": f"0.0.0.0:{ACME_PORT}",
        "managementListenAddress": f"0.0.0.0:{ROOTS_PORT}",
        "certificate": "own.pem",
        "privateKey": "key.pem",
        "httpPort": http_port,
        "tlsPort": 443,
        "certificateValidityPeriod": lifetime,
    }
    (authority.folder / "config.json").write_text(json.dumps({"pebble": config}))
    # Root starts the name server, so that an ordinary user's machine keeps its limit on low ports.
    host.root(
        "pebble-challtestsrv -defaultIPv4 '' -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' "
        f"-dns01 {host.address}:53 -management 127.0.0.1:{NAMES_PORT} >/dev/null 2>&1 &"
    )
    start = (
        "cd pebble; PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 "
        f"exec pebble -config config.json -dnsserver {host.address}:53 >log 2>&1"
    )
    with host.started(start):
        eventually(authority._is_ready, 60, authority.log)
        authority.roots = (authority.folder / "own.pem").read_text()
        authority.roots += authority._call(f"https://{host.address}:{ROOTS_PORT}/roots/0")
        yield authority
