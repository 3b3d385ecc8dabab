"""The nftables rules of a cluster's network; `nft list ruleset` shows them."""

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network

from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.nftables import Chain
from podling.node.network.kernel.rtnetlink import LOOPBACK

PEER_NETWORK_PORT = 10251
"""TCP, at a node's address: links. At addresses of its pod range: probes of routes."""
VXLAN_PORT = 8472
"""Linux's and flannel's, so that guides to firewalls apply."""
VXLAN_PROBE_REPLY = b"pong"
"""From a machine that is joining. Shorter than a VXLAN header, so the tunnel discards it."""


def guard(
    network: IPv4Network,
    uplink: int,
    routed: Sequence[tuple[int, IPv4Network]] = (),
    tunnelled: Sequence[IPv4Address] | None = None,
) -> Chain:
    """Keeps other machines out of `network`, also a neighbour that routes it to this one.

    `routed`: pod ranges of peers that are let in, each with the link on which they arrive.
    `tunnelled`: the machines that may send VXLAN; None if there is no tunnel.
    """
    rules = [nft.iif(LOOPBACK) + nft.accept()]
    if tunnelled is not None:
        vxlan = nft.udp_dport(VXLAN_PORT)
        rules += [vxlan + nft.saddr(IPv4Network(peer)) + nft.accept() for peer in tunnelled]
        rules.append(vxlan + nft.udp_payload_length(len(VXLAN_PROBE_REPLY)) + nft.accept())
        rules.append(vxlan + nft.drop())
    rules.append(nft.iif(uplink) + nft.accept())
    rules += [nft.iif(link) + nft.saddr(pods) + nft.accept() for link, pods in routed]
    rules.append(nft.daddr(network) + nft.drop())
    return Chain("guard", nft.PREROUTING, nft.RAW, rules)


def untracked(network: IPv4Network) -> list[Chain]:
    """Keeps the cluster's inner connections from filling the machine's conntrack table."""
    rules = [nft.saddr(network) + nft.daddr(network) + nft.notrack()]
    hooks = {"untracked-in": nft.PREROUTING, "untracked-out": nft.OUTPUT}
    return [Chain(name, hook, nft.RAW, rules) for name, hook in hooks.items()]


def egress(network: IPv4Network) -> Chain:
    """Gives what leaves `network` the machine's address."""
    rules = [
        nft.daddr(network) + nft.accept(),
        nft.fib_daddr_local() + nft.accept(),
        nft.saddr(network) + nft.masquerade(),
    ]
    return Chain("egress", nft.POSTROUTING, nft.SRCNAT, rules, type="nat")


def ingress(network: IPv4Network, uplink: int, router: IPv4Address) -> Chain:
    """Hands the router what has passed the guard: replies to pods, and packets of peers.

    Linux forwards a packet only if the link on which it arrives has forwarding enabled. That would
    make the machine a router for all its neighbours, and outlast the cluster; a copy needs neither.
    """
    rules = [
        nft.iif(LOOPBACK) + nft.accept(),
        nft.iif(uplink) + nft.accept(),
        nft.daddr(network) + nft.fib_daddr_local() + nft.accept(),
        nft.daddr(network) + nft.dup_to(router, uplink) + nft.drop(),
    ]
    return Chain("ingress", nft.PREROUTING, nft.FILTER, rules)


def divert(mark: int) -> Chain:
    """In the router: marks replies to sockets that use a client's address (IP_TRANSPARENT)."""
    rules = [nft.reassemble(), nft.socket_transparent() + nft.mark_set(mark)]
    return Chain("divert", nft.PREROUTING, nft.RAW, rules)
