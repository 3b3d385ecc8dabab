"""Writes one node's packet rules as nftables tables in the router.

Every packet to or from a pod with a network namespace passes through the router. Only the first
packet of a connection is checked. The nodes of a machine share the router, and each has tables of
its own.
"""

import socket
import struct
from collections.abc import Mapping
from ipaddress import IPv4Network

from podling.firewall.address_sets import IPV4, AddressSet
from podling.firewall.packet_rules import PORT_MAX, Call, Direction, Permit, Ports, Rules
from podling.node.network import firewall
from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.nftables import Chain, Sets
from podling.node.network.router import UPLINK, policy_table_name, veth_name

LOGGED_PER_SECOND = 100
_PROTOCOLS = {"TCP": socket.IPPROTO_TCP, "UDP": socket.IPPROTO_UDP, "SCTP": socket.IPPROTO_SCTP}
_NAMES = {number: name for name, number in _PROTOCOLS.items()} | {socket.IPPROTO_ICMP: "ICMP"}
_IPV4, _ARP = 0x0800, 0x0806


def log_group(pods: IPv4Network) -> int:
    return int(pods[0]) & 0xFFFF


def write(
    connection: socket.socket,
    rules: Rules,
    pods: IPv4Network,
    called: IPv4Network,
    sandboxes: Mapping[str, str],
    *,
    drop: bool = False,
) -> None:
    """Replace the tables of the pod CIDR `pods` in one transaction. Raises OSError.

    They filter egress from `pods` and ingress to `called`. `sandboxes` maps each pod IP to its
    sandbox ID. With `drop`, denied packets are dropped instead of rejected.
    """
    name, sets = policy_table_name(pods), Sets()
    to_itself = sets.to_itself(sandboxes) + nft.accept()  # Allow hairpin traffic of Services.
    deny = Chain("deny", None, 0, [to_itself, *_deny_rules(rules, pods, sets, drop=drop)])
    chains = [deny, *_chains(rules, pods, called, sets)]
    port_sets = Sets(sets.next_id)
    ports = _bridge_chains(pods, sandboxes, port_sets)
    nft.commit(
        connection,
        f"write the nftables table {name}",
        *nft.table(name, chains, sets),
        *nft.table(name, ports, port_sets, family=nft.BRIDGE),
    )


def read_call(packet: bytes) -> Call | None:
    """Return a logged IPv4 packet's addresses, protocol and port, or None if it is truncated."""
    if len(packet) < 20:
        return None
    protocol, source, destination = struct.unpack_from("!9xB2xII", packet)
    ports = packet[(packet[0] & 0xF) * 4 :] if protocol in _PROTOCOLS.values() else b""
    name = _NAMES.get(protocol, f"protocol {protocol}")
    return Call(source, destination, name, int.from_bytes(ports[2:4]))


def _chains(rules: Rules, pods: IPv4Network, called: IPv4Network, sets: Sets) -> list[Chain]:
    own, theirs = AddressSet.of_networks(pods), AddressSet.of_networks(called)
    deny = nft.goto("deny")
    frontends: list[bytes] = []
    for sources, destinations, ports, _ in rules.frontends:
        frontends += _rule(Permit(own - sources, destinations, ports), deny, sets)
        frontends += _rule(Permit(IPV4, destinations, ports), nft.accept(), sets)
    egress = _permit_rules(rules.egress, own, IPV4, sets)
    ingress = _permit_rules(rules.ingress, IPV4, theirs, sets)
    egress += _rule(Permit(rules.egress.isolated & own, IPV4, Ports()), deny, sets)
    ingress += _rule(Permit(IPV4, rules.ingress.isolated & theirs, Ports()), deny, sets)
    forward = [
        nft.ct_established_or_related() + nft.accept(),
        nft.saddr(pods) + nft.jump("egress"),
        nft.daddr(called) + nft.jump("ingress"),
    ]
    to_services = [
        nft.ct_established_or_related() + nft.accept(),
        nft.iifname(UPLINK) + nft.accept(),  # The shim filters the pods without a namespace.
        nft.saddr(pods) + nft.fib_daddr_local() + nft.jump("egress"),
    ]
    return [
        Chain("egress", None, 0, [*frontends, *egress]),
        Chain("ingress", None, 0, ingress),
        *firewall.conntrack_chains(called),
        Chain("input", nft.INPUT, nft.FILTER, to_services),
        Chain("forward", nft.FORWARD, nft.FILTER, forward),
    ]


def _permit_rules(
    direction: Direction, sources: AddressSet, destinations: AddressSet, sets: Sets
) -> list[bytes]:
    narrowed = (
        Permit(one.sources & sources, one.destinations & destinations, one.ports)
        for one in direction.permits
    )
    return [rule for permit in narrowed for rule in _rule(permit, nft.return_(), sets)]


def _rule(permit: Permit, verdict: bytes, sets: Sets) -> list[bytes]:
    """Return the rule for what a permit matches, or none if it matches no IPv4 packet."""
    sources, destinations, ports = permit.sources & IPV4, permit.destinations & IPV4, permit.ports
    if not sources or not destinations:
        return []
    match = nft.l4proto(_PROTOCOLS[ports.protocol]) if ports.protocol else b""
    if ports[1:] != (0, PORT_MAX):
        match += nft.dport(ports.first, ports.last)
    return [match + sets.daddr(destinations) + sets.saddr(sources) + verdict]


def _deny_rules(rules: Rules, pods: IPv4Network, sets: Sets, *, drop: bool) -> list[bytes]:
    return [
        # Drop instead of rejecting, so that a new pod retransmits until this node knows of it.
        *_rule(Permit(rules.unknown, IPV4, Ports()), nft.drop(), sets),
        # A connection that predates the first policy has no conntrack entry until its client sends
        # a packet, so it must not be reset.
        nft.tcp_not_syn() + nft.drop(),
        nft.limit(LOGGED_PER_SECOND) + nft.log(log_group(pods)),
        *([nft.drop()] if drop else firewall.reject_rules()),
    ]


def _bridge_chains(pods: IPv4Network, sandboxes: Mapping[str, str], sets: Sets) -> list[Chain]:
    """Return the bridge chains that keep pods from bypassing the router or spoofing a source.

    The router's reverse path filter drops the addresses of other nodes.
    """
    owners = [(veth_name(sandbox), address) for address, sandbox in sandboxes.items()]
    ipv4 = nft.ether_type(_IPV4)
    source = [
        ipv4 + sets.iifname_and_saddr(owners) + nft.accept(),
        ipv4 + nft.saddr(pods) + nft.drop(),
        ipv4 + nft.accept(),
        nft.ether_type(_ARP) + nft.accept(),
        nft.drop(),  # VLAN tags would hide the source from the rules above.
    ]
    return [
        Chain("source", nft.PREROUTING, nft.FILTER, source),
        Chain("forward", nft.FORWARD, nft.FILTER, [nft.drop()]),
    ]
