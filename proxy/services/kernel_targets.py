"""Decides which Services the kernel can serve, and which need the relay. Pure."""

from ipaddress import IPv4Network

from podling.firewall.service_targets import Frontend, Target
from podling.proxy.services.routing_table import API_SERVICE, ProxyNode, Table


def targets(table: Table, node: ProxyNode, pods: IPv4Network) -> dict[Frontend, Target]:
    """Return the part of the routing table that the kernel can serve to the clients in `pods`."""
    client = str(pods[0])
    found: dict[Frontend, Target] = {}
    for frontend, route in table.items():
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
