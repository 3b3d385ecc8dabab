"""Decides which Services the kernel can serve, and which need the relay. Pure."""

from collections import Counter
from ipaddress import IPv4Network

from podling.firewall.service_targets import Frontend, Target
from podling.proxy.services.routing_table import API_SERVICE, ProxyNode, Table

SERVICE_RULES_MAX, RULES_MAX = 5000, 50_000
"""The most rules for one Service and for all. A node does nothing else while it writes them."""
_AFFINITY = 10
"""A rule with session affinity counts as this many, because it needs a set of its own."""


def targets(table: Table, node: ProxyNode, pods: IPv4Network) -> dict[Frontend, Target]:
    """Return the part of the routing table that the kernel can serve to the clients in `pods`."""
    client = str(pods[0])
    found: dict[Frontend, Target] = {}
    too_large = _too_large(table, client)
    for frontend, route in table.items():
        if route.service in too_large:
            continue
        endpoints = route.for_client(client).endpoints
        addresses = [frontend.address, *(each.address for each in endpoints)]
        needs_relay = (
            route.problem
            or route.service == API_SERVICE  # The relay tells the replicas apart in faults.
            or node.dns in endpoints
            or (frontend.address == node.address and not route.local)  # It must hide its client.
            or route.source_ranges
            or any(":" in each or each.startswith("127.") for each in addresses)
        )
        if not needs_relay:
            is_dropped = bool(route.endpoints) and not endpoints
            serving = route.ready + route.draining if frontend.protocol == "UDP" else ()
            found[frontend] = Target(
                route.service, route.port, endpoints, route.affinity_seconds, is_dropped, serving
            )
    return found


def _too_large(table: Table, client: str) -> set[str]:
    """Return the Services for which the kernel has no room, if smaller ones go first."""
    rules = Counter[str]()
    for route in table.values():
        count = len(route.for_client(client).endpoints)
        rules[route.service] += count * (_AFFINITY if route.affinity_seconds else 1)
    found, total = set(), 0
    for service, count in sorted(rules.items(), key=lambda each: each[::-1]):
        total += count
        if count > SERVICE_RULES_MAX or total > RULES_MAX:
            found.add(service)
    return found
