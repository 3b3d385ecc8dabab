"""The nftables rules of a cluster's network; `nft list ruleset` shows them."""

import socket
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network

from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.nftables import Chain
from podling.node.network.kernel.rtnetlink import LOOPBACK

PEER_NETWORK_PORT = 10251
"""The TCP port for links between nodes, and for probing direct routes between pod CIDRs."""
VXLAN_PORT = 8472
"""The VXLAN port that Linux and flannel use, so that existing firewall guides apply."""
VXLAN_PROBE_REPLY = b"pong"
"""A joining machine's probe reply. It is shorter than a VXLAN header, so the tunnel drops it."""
FAULT_EXEMPT_MARK = 2
"""The SO_MARK that exempts a socket from link faults, because its owner has applied them."""
DNS_PORT = 53
NODE_DNS_PORT = 10253
"""The port at which a node's DNS server listens, if the machine translates port 53 to it."""
_TCP_AND_UDP = nft.l4proto(socket.IPPROTO_TCP), nft.l4proto(socket.IPPROTO_UDP)


def guard(
    ranges: Sequence[IPv4Network],
    uplink: int,
    routed: Sequence[tuple[int, IPv4Network]] = (),
    tunnelled: Sequence[IPv4Address] | None = None,
) -> Chain:
    """Return the chain that keeps other machines out of `ranges`, even if they route them here.

    `routed` lists the pod CIDRs of the allowed peers, each with the index of its incoming
    interface. `tunnelled` lists the machines that may send VXLAN, or is None if there is no tunnel.
    """
    rules = [nft.iif(LOOPBACK) + nft.accept()]
    if tunnelled is not None:
        vxlan = nft.udp_dport(VXLAN_PORT)
        rules += [vxlan + nft.saddr(IPv4Network(peer)) + nft.accept() for peer in tunnelled]
        rules.append(vxlan + nft.udp_payload_length(len(VXLAN_PROBE_REPLY)) + nft.accept())
        rules.append(vxlan + nft.drop())
    rules.append(nft.iif(uplink) + nft.accept())
    rules += [nft.iif(link) + nft.saddr(pods) + nft.accept() for link, pods in routed]
    rules += [nft.daddr(each) + nft.drop() for each in ranges]
    return Chain("guard", nft.PREROUTING, nft.RAW, rules)


def notrack_chains(ranges: Sequence[IPv4Network]) -> list[Chain]:
    """Return the chains that keep cluster-internal traffic out of the machine's conntrack table."""
    rules = [
        nft.saddr(one) + nft.daddr(other) + nft.notrack() for one in ranges for other in ranges
    ]
    hooks = {"untracked-in": nft.PREROUTING, "untracked-out": nft.OUTPUT}
    return [Chain(name, hook, nft.RAW, rules) for name, hook in hooks.items()]


def node_dns(nodes: IPv4Network) -> list[Chain]:
    """Return the chains that redirect port 53 of the `nodes` to NODE_DNS_PORT with DNAT.

    A listener on port 53 would conflict with a name server of the machine.
    """
    queries = [nft.daddr(nodes) + each + nft.dport(DNS_PORT, DNS_PORT) for each in _TCP_AND_UDP]
    replies = [nft.saddr(nodes) + each + nft.sport(NODE_DNS_PORT) for each in _TCP_AND_UDP]
    # Setting a conntrack zone exempts a packet from the `notrack` rules of `notrack_chains`.
    tracked = [each + nft.ct_zone_set(0) for each in (*queries, *replies)]
    translated = [each + nft.dnat_port(NODE_DNS_PORT) for each in queries]
    chains = []
    for side, hook in (("in", nft.PREROUTING), ("out", nft.OUTPUT)):
        chains.append(Chain(f"track-dns-{side}", hook, nft.RAW - 10, tracked))
        # Docker's rule for a published port 53 matches all local addresses, so it must come later.
        chains.append(Chain(f"dns-{side}", hook, nft.DSTNAT - 10, translated, type="nat"))
    return chains


def hide_machine(pods: IPv4Network, ranges: Sequence[IPv4Network], client_ports: range) -> Chain:
    """Return the chain that rejects traffic to `ranges` that a server on 0.0.0.0 would receive.

    The first address of `pods` is exempt, because it belongs to the machine. So are the ephemeral
    `client_ports` for UDP, where a pod's own wildcard socket may be waiting for replies.
    """
    tcp, udp = _TCP_AND_UDP
    rules = [
        nft.tcp_not_syn() + nft.accept(),
        nft.daddr(IPv4Network(pods[1])) + nft.accept(),
        udp + nft.dport(client_ports[0], client_ports[-1]) + nft.accept(),
    ]
    for each in ranges:
        rules.append(nft.daddr(each) + tcp + nft.socket_wildcard() + nft.reject_with_reset())
        rules.append(nft.daddr(each) + udp + nft.socket_wildcard() + nft.reject())
    name = "hide-machine{2}-{3}".format(*pods.network_address.packed)
    return Chain(name, nft.INPUT, nft.FILTER, rules)


def closing_chain(pod: IPv4Address) -> str:
    return f"close-machine-{pod}"


def close_machine(
    pod: IPv4Address,
    openings: Sequence[tuple[IPv4Network, int]],
    closed: Sequence[IPv4Network],
    ranges: Sequence[IPv4Network],
    client_ports: range,
) -> Chain:
    """Return the chain that rejects a pod's calls of the machine's servers, except at `openings`.

    Those are the servers at the `closed` addresses, at local addresses outside the cluster's
    `ranges`, and on 0.0.0.0. The chain precedes DNAT, and so covers Docker's published ports.
    """
    replies = nft.l4proto(socket.IPPROTO_UDP) + nft.dport(client_ports[0], client_ports[-1])
    rules = [nft.tcp_not_syn() + nft.accept(), nft.ct_established_or_related() + nft.accept()]
    rules += [nft.daddr(each) + replies + nft.accept() for each in ranges]  # These are untracked.
    for network, port in openings:
        rules += [
            nft.daddr(network) + p + nft.dport(port, port) + nft.accept() for p in _TCP_AND_UDP
        ]
    rules += [nft.daddr(each) + reject for each in closed for reject in reject_rules()]
    rules += [nft.fib_daddr_local() + nft.socket_wildcard() + each for each in reject_rules()]
    rules += [nft.daddr(each) + nft.accept() for each in ranges]
    rules += [nft.fib_daddr_local() + each for each in reject_rules()]
    own = [nft.saddr(IPv4Network(pod)) + each for each in rules]
    return Chain(closing_chain(pod), nft.PREROUTING, nft.DSTNAT - 20, own)


def egress(ranges: Sequence[IPv4Network], exempt: Sequence[IPv4Network] = ()) -> Chain:
    """Return the chain that masquerades traffic which leaves `ranges`, except to `exempt`."""
    rules = [
        *(nft.daddr(addresses) + nft.accept() for addresses in (*ranges, *exempt)),
        nft.fib_daddr_local() + nft.accept(),
        *(nft.saddr(each) + nft.masquerade() for each in ranges),
    ]
    return Chain("egress", nft.POSTROUTING, nft.SRCNAT, rules, type="nat")


def ingress(ranges: Sequence[IPv4Network], uplink: int, router: IPv4Address) -> Chain:
    """Return the chain that copies allowed packets to the router: replies, and peers' traffic.

    Linux forwards a packet only if forwarding is enabled on the link where it arrives. That would
    make the machine a router for all its neighbors, and would outlast the cluster; copying avoids
    both.
    """
    rules = [
        nft.iif(LOOPBACK) + nft.accept(),
        nft.iif(uplink) + nft.accept(),
        *(nft.daddr(each) + nft.fib_daddr_local() + nft.accept() for each in ranges),
        *(nft.daddr(each) + nft.dup_to(router, uplink) + nft.drop() for each in ranges),
    ]
    return Chain("ingress", nft.PREROUTING, nft.FILTER, rules)


def divert(mark: int) -> Chain:
    """Return the router's chain that marks replies to IP_TRANSPARENT sockets with a client's IP."""
    rules = [nft.reassemble(), nft.socket_transparent() + nft.mark_set(mark)]
    return Chain("divert", nft.PREROUTING, nft.RAW, rules)


def notrack_output_chain() -> Chain:
    """Return the router's chain that keeps its sockets' connections out of the conntrack table."""
    return Chain("untracked", nft.OUTPUT, nft.RAW, [nft.notrack()])


def conntrack_chains(pods: IPv4Network) -> list[Chain]:
    """Return the router's chains that enable conntrack for the connections of these pods."""
    # Setting a conntrack zone exempts a packet from the `notrack` rule of `divert`.
    rules = [
        nft.socket_transparent() + nft.accept(),
        nft.saddr(pods) + nft.ct_zone_set(0),
        nft.daddr(pods) + nft.ct_zone_set(0),
    ]
    from_services = [nft.daddr(pods) + nft.fib_saddr_local() + nft.ct_zone_set(0)]
    return [
        Chain("track", nft.PREROUTING, nft.RAW - 10, rules),
        Chain("track-replies", nft.OUTPUT, nft.RAW - 10, from_services),
    ]


def reject_rules() -> list[bytes]:
    """Return the rules that reject a packet with a TCP reset or ICMP port unreachable."""
    return [nft.l4proto(socket.IPPROTO_TCP) + nft.reject_with_reset(), nft.reject()]
