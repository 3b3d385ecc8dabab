"""Decides whether the packet rules allow a pod's outgoing connection or datagram. Pure.

The destination pod has no filter of its own, so both egress and ingress rules are checked here.
"""

from collections.abc import Sequence

from podling.firewall.packet_rules import Call, Rules

_DNS_PORT = 53
_PROBE_PORTS = (0, 65535)


def is_allowed(rules: Rules, aliases: Sequence[Call]) -> bool:
    """Whether the rules allow a connection, which is given once for each alias of its port."""
    for call in aliases:
        if frontend := rules.frontend(call):
            return call.source in frontend.sources
    return any(map(rules.allows, aliases))


def is_reply(rules: Rules, datagram: Call, served: Sequence[int]) -> bool:
    """Whether a server's datagram goes to a client that is allowed to reach that server.

    `served` lists the server's real port and the ports that are remapped to it.
    """
    requests = (Call(datagram.destination, datagram.source, "UDP", port) for port in served)
    return not rules.frontend(datagram) and any(map(rules.allows, requests))


def may_be_lookup(rules: Rules, call: Call) -> bool:
    """Whether a denied UDP `connect` probably comes from getaddrinfo(3), which sends nothing.

    It connects a UDP socket to each of its results to sort them, even for a TCP client.
    """
    over_tcp = call.port != _DNS_PORT and is_allowed(rules, [call._replace(protocol="TCP")])
    return over_tcp or call.port in _PROBE_PORTS
