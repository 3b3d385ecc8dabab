"""The lease keys of API servers in the store. Pure.

    /registry/masterleases/10.0.0.1:6443      a Podling server
    /registry/masterleases/[fd00::1]:6443     the same with an IPv6 address
    /registry/masterleases/10.0.0.1           a kube-apiserver

kube-apiserver assumes that all servers have the same port and different addresses. Several Podling
servers may share a machine, so their keys include the port. Both kinds of key can coexist, because
kube-apiserver reads only the value, which is an Endpoints object.
"""

import ipaddress
from dataclasses import dataclass

import orjson

PREFIX, END = b"/registry/masterleases/", b"/registry/masterleases0"
PORT_MAX = 0xFFFF


@dataclass(frozen=True, slots=True, order=True)
class Endpoint:
    """The address and port of one API server."""

    address: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{host}:{self.port}"


def key(endpoint: Endpoint) -> bytes:
    return PREFIX + str(endpoint).encode()


def value(endpoint: Endpoint, uid: str) -> bytes:
    """Return a lease key's value in kube-apiserver's format; `uid` identifies this process."""
    return orjson.dumps(
        {
            "kind": "Endpoints",
            "apiVersion": "v1",
            "metadata": {"name": str(endpoint), "uid": uid},
            "subsets": [
                {
                    "addresses": [{"ip": endpoint.address}],
                    "ports": [{"name": "https", "port": endpoint.port, "protocol": "TCP"}],
                }
            ],
        }
    )


def parse(found: bytes, port: int) -> Endpoint | None:
    """Return the endpoint in a lease key, or None if it has none. `port` is the default port."""
    name = found.removeprefix(PREFIX).decode(errors="replace")
    try:
        return Endpoint(str(ipaddress.ip_address(name)), port)
    except ValueError:
        pass
    host, _, number = name.rpartition(":")
    try:
        endpoint = Endpoint(str(ipaddress.ip_address(host.strip("[]"))), int(number))
    except ValueError:
        return None
    return endpoint if 0 < endpoint.port <= PORT_MAX else None
