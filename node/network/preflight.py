"""Checks whether network namespaces would work on this machine, before a cluster needs them."""

import contextlib
import errno
import re
import socket
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from podling.node.network.kernel.namespaces import set_sysctls
from podling.node.network.kernel.rtnetlink import LOCAL_TABLE, Route, RouteSocket
from podling.node.network.router import UPLINK, Router

_WELL_KNOWN = {32, 42, 43, 88, 89, *range(96, 112), 128, 152}
"""The second octets of the default 10.x networks of Weave, k3s, Podman, kubeadm, Google Cloud and
MicroK8s.
"""
CANDIDATES = [IPv4Network((10 << 24 | n << 16, 16)) for n in range(16, 200) if n not in _WELL_KNOWN]
PROBE_SECONDS = 0.25
PROBES = 6
"""The number of probe packets: enough to span the second after which a lost ARP is repeated."""


def networks_in_use() -> list[IPv4Network]:
    """Return the networks that a cluster must not shadow: routes, gateways and name servers."""
    with contextlib.closing(RouteSocket()) as host:
        routes = host.routes()
    # Shorter ones are default routes, whole or as the two halves that VPNs add.
    found = [route.destination for route in routes if route.destination.prefixlen > 1]
    found += [IPv4Network(route.gateway) for route in routes if route.gateway]
    with contextlib.suppress(OSError, ValueError):
        resolver = Path("/etc/resolv.conf").read_text()
        found += map(IPv4Network, re.findall(r"^nameserver\s+([\d.]+)\s*$", resolver, re.MULTILINE))
    return found


def check(router: Router) -> None:
    """Send test traffic as pods would. Raises OSError, with the remedy if a firewall blocks it."""
    router.add_bridge("probe")
    if not _probe_arrives(router, socket.socket(type=socket.SOCK_DGRAM), router.host_address):
        raise _blocked("INPUT", "iptables -I INPUT -i podling+ -j ACCEPT")
    if not _forwards(router):
        raise _blocked("FORWARD", "iptables -I FORWARD -i podling+ -j ACCEPT")


def _forwards(router: Router) -> bool:
    """Whether the machine passes on a packet: from the router, to an address routed back to it."""
    address = router.address + 1
    back = Route(IPv4Network(address), router.link.index, router.address, table=LOCAL_TABLE)
    router.host.put_route(back)
    with router.namespace.entered():
        set_sysctls({f"ipv4/conf/{UPLINK}/accept_local": 1, f"ipv4/conf/{UPLINK}/rp_filter": 0})
    try:
        return _probe_arrives(router, router.transparent_socket(socket.SOCK_DGRAM), address)
    finally:
        router.host.delete_route(back)


def _probe_arrives(router: Router, receiver: socket.socket, address: IPv4Address) -> bool:
    with router.namespace.entered():
        sender = socket.socket(type=socket.SOCK_DGRAM)
    with sender, receiver:
        receiver.bind((str(address), 0))
        receiver.settimeout(PROBE_SECONDS)
        for _ in range(PROBES):
            sender.sendto(b"probe", receiver.getsockname())
            with contextlib.suppress(TimeoutError):
                return bool(receiver.recv(16))
    return False


def _blocked(chain: str, remedy: str) -> OSError:
    text = f"the machine's firewall drops packets of pods in {chain}; allow them: `{remedy}`"
    return OSError(errno.EHOSTUNREACH, text)
