"""Decides which servers of the machine and of the private network the other side reaches. Pure."""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from podling.cluster.state.cluster_file import Cluster
from podling.node.runtime.shim.sockets import pod_addresses

ANY, LOCALHOST = "0.0.0.0", "127.0.0.1"
MACHINE_LOOPBACK = IPv4Network("127.0.0.0/16")
"""The rest of 127.0.0.0/8 belongs to clusters."""
FIRST_EPHEMERAL_PORT = 32768

#: An address, a port, and TCP or UDP.
Server = tuple[str, int, str]


class Forward(NamedTuple):
    """A listener at `address` on one side, which leads to `target` on the other."""

    address: str
    target: str
    port: int
    protocol: str


def to_cluster(cluster: Cluster, servers: Iterable[Server]) -> Iterator[Forward]:
    """Yield the machine's listeners for the private network's servers. All are on loopback."""
    for address, port, protocol in servers:
        outside = cluster.forwarded_address(address)
        if IPv4Address(outside).is_loopback:
            yield Forward(outside, address, port, protocol)


def to_machine(cluster: Cluster, servers: Iterable[Server]) -> Iterator[Forward]:
    """Yield the private network's listeners for the machine's servers.

    Pods with a namespace reach only those at the address of `host.podling.internal`.
    """
    host = str(pod_addresses.machine_address(IPv4Network(cluster.network)[0]))
    host_outside = cluster.forwarded_address(host)
    for address, port, protocol in servers:
        if address == ANY and protocol == "UDP" and port >= FIRST_EPHEMERAL_PORT:
            continue  # It is a client, and the network helper has one for each flow.
        if address == ANY:
            yield Forward(LOCALHOST, LOCALHOST, port, protocol)
            # A UDP server replies from 127.0.0.1, whichever loopback address was called.
            yield Forward(host, LOCALHOST if protocol == "UDP" else host_outside, port, protocol)
        elif address == host_outside:
            yield Forward(host, host_outside, port, protocol)
        elif address == cluster.api_address or IPv4Address(address) in MACHINE_LOOPBACK:
            yield Forward(address, address, port, protocol)
