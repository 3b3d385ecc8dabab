"""Removes the routes that would let the proxy be used against its own machine. Pure.

The author of a Service chooses its external IPs, and any node chooses the addresses of its pods.
"""

from collections.abc import Callable
from dataclasses import replace
from ipaddress import ip_address

from podling.proxy.services.routing_table import Endpoint, Frontend, ProxyNode, Route, Table

MACHINE_LOCAL = ("127.0.", "169.254.")
"""Address prefixes of servers that rely on being unreachable: localhost, and cloud metadata."""


def without_unsafe(table: Table, node: ProxyNode) -> Table:
    """Return the table without unsafe frontends and endpoints. Affected routes say why in
    `problem`.
    """
    frontends = {frontend[:2] for frontend in table}
    allocated = {frontend[:2] for frontend, route in table.items() if not route.chosen_by}
    endpoints = {one for route in table.values() for one in route.endpoints}

    def objection(endpoint: Endpoint) -> str:
        if endpoint in allocated:
            return "is the address of a Service, so connections could loop"
        if node.own_machine and is_machine_local(endpoint.address):
            return "is a loopback or link-local address"
        return ""

    safe = {}
    for frontend, route in table.items():
        # Here the frontend gives way: the address may be that of a pod with hostNetwork.
        loops = frontend[:2] in endpoints and not frontends.isdisjoint(route.endpoints)
        if (route.chosen_by and loops) or (
            route.chosen_by == "spec" and _is_reserved(frontend, node)
        ):
            problem = f"{frontend} is not served: a pod or the cluster itself uses that address"
            safe[frontend] = replace(route, ready=(), draining=(), problem=problem)
        else:
            safe[frontend] = _filtered(route, objection)
    return safe


def _filtered(route: Route, objection: Callable[[Endpoint], str]) -> Route:
    first = next(filter(objection, (*route.ready, *route.draining)), None)
    if first is None:
        return route
    return replace(
        route,
        ready=tuple(one for one in route.ready if not objection(one)),
        draining=tuple(one for one in route.draining if not objection(one)),
        by_client=tuple((own, _filtered(each, objection)) for own, each in route.by_client),
        problem=f"endpoint {first.address}:{first.port} is not used: it {objection(first)}",
    )


def is_machine_local(address: str) -> bool:
    """Whether only the machine itself is meant to reach an address."""
    if ":" not in address:
        return address.startswith(MACHINE_LOCAL)
    parsed = ip_address(address)
    return parsed.is_link_local or int(parsed) < 1 << 48  # ::1, and IPv4 in disguise


def _is_reserved(frontend: Frontend, node: ProxyNode) -> bool:
    if frontend.address == node.address:
        return frontend.port in node.reserved_ports
    return any(ip_address(frontend.address) in each for each in node.reserved_networks)
