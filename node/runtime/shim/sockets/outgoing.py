"""Decides whether the packet rules let a pod's connection or datagram go ahead. Pure.

The pod that is called has no filter of its own, so both ends are judged here.
"""

from collections.abc import Sequence

from podling.firewall.packet_rules import Call, Rules

_DNS_PORT = 53
_PROBE_PORTS = (0, 65535)


def is_allowed(rules: Rules, spellings: Sequence[Call]) -> bool:
    """Judge a call. It has several spellings if its port stands in for another."""
    for call in spellings:
        if frontend := rules.frontend(call):
            return call.source in frontend.sources
    return any(map(rules.allows, spellings))


def is_reply(rules: Rules, datagram: Call, served: Sequence[int]) -> bool:
    """Whether a datagram from a server's socket goes to somebody who may call that server.

    `served` has the spellings of the server's port.
    """
    requests = (Call(datagram.destination, datagram.source, "UDP", port) for port in served)
    return not rules.frontend(datagram) and any(map(rules.allows, requests))


def may_be_lookup(rules: Rules, call: Call) -> bool:
    """Whether a denied UDP `connect` is likely to be that of getaddrinfo(3), which sends nothing.

    It connects to each of its results to sort them, before the program calls one over TCP.
    """
    over_tcp = call.port != _DNS_PORT and is_allowed(rules, [call._replace(protocol="TCP")])
    return over_tcp or call.port in _PROBE_PORTS
