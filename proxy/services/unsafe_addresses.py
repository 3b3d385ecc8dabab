"""Removes the routes that would let the proxy be used against its own machine. Pure.

The author of a Service chooses its external IPs, and any node chooses the addresses of its pods.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from functools import cache, partial
from ipaddress import ip_address
from itertools import chain, compress, filterfalse
from operator import itemgetter

from podling.proxy.services.routing_table import (
    DNS_SERVICE,
    Endpoint,
    Frontend,
    ProxyNode,
    Route,
    Table,
)

MACHINE_LOCAL = ("127.0.", "169.254.")
"""Address prefixes of servers that rely on being unreachable: localhost, and cloud metadata."""


def without_unsafe(
    table: Table, node: ProxyNode, addresses: Mapping[str, Collection[str]] | None = None
) -> Table:
    """Return the table without unsafe frontends and endpoints. Affected routes say why in
    `problem`.

    `addresses` has those of each Service's endpoints, and spares a look at most routes.
    """
    frontends = {frontend[:2] for frontend in table}
    allocated = {frontend[:2] for frontend, route in table.items() if not route.chosen_by}
    chosen = {frontend[:2] for frontend, route in table.items() if route.chosen_by}
    listening = {frontend[0] for frontend in table}
    is_local = cache(is_machine_local) if node.own_machine else None
    is_in_cluster = cache(partial(_is_in_cluster, node))
    harmless = {
        service
        for service, own in (addresses or {}).items()
        if listening.isdisjoint(own) and not (is_local and any(map(is_machine_local, own)))
    } - {DNS_SERVICE}  # Its endpoint may be the node's, which is in no slice.
    suspects = {at: route for at, route in table.items() if route.service not in harmless}
    behind = chain.from_iterable(route.endpoints for route in suspects.values())
    taken = chosen.intersection(behind) if chosen else chosen

    safe = dict(table)
    for frontend, route in table.items():
        # Here the frontend gives way: the address may be that of a pod with hostNetwork.
        loops = route.chosen_by and frontend[:2] in taken
        if (loops and not frontends.isdisjoint(route.endpoints)) or (
            route.chosen_by == "spec" and _is_reserved(frontend, node, is_in_cluster)
        ):
            problem = f"{frontend} is not served: a pod or the cluster itself uses that address"
            safe[frontend] = replace(route, ready=(), draining=(), problem=problem)
        elif frontend in suspects:
            safe[frontend] = _filtered(route, allocated, is_local)
    return safe


def _filtered(
    route: Route, allocated: set[tuple[str, int]], is_local: Callable[[str], bool] | None
) -> Route:
    endpoints = route.ready + route.draining
    unsafe = allocated.intersection(endpoints)
    if is_local is not None:
        unsafe.update(compress(endpoints, map(is_local, map(itemgetter(0), endpoints))))
    if not unsafe:
        return route
    first: Endpoint = next(filter(unsafe.__contains__, endpoints))
    objection = "is a loopback or link-local address"
    if first in allocated:
        objection = "is the address of a Service, so connections could loop"
    return replace(
        route,
        ready=tuple(filterfalse(unsafe.__contains__, route.ready)),
        draining=tuple(filterfalse(unsafe.__contains__, route.draining)),
        by_client=tuple((own, _filtered(one, allocated, is_local)) for own, one in route.by_client),
        problem=f"endpoint {first.address}:{first.port} is not used: it {objection}",
    )


def is_machine_local(address: str) -> bool:
    """Whether only the machine itself is meant to reach an address."""
    if ":" not in address:
        return address.startswith(MACHINE_LOCAL)
    parsed = ip_address(address)
    return parsed.is_link_local or int(parsed) < 1 << 48  # ::1, and IPv4 in disguise


def _is_reserved(frontend: Frontend, node: ProxyNode, is_in_cluster: Callable[[str], bool]) -> bool:
    if frontend.address == node.address:
        return frontend.port in node.reserved_ports
    return is_in_cluster(frontend.address)


def _is_in_cluster(node: ProxyNode, address: str) -> bool:
    parsed = ip_address(address)
    return any(parsed in each for each in node.reserved_networks)
