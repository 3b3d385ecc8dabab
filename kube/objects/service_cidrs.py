"""Reads ServiceCIDR objects: their ranges, and whether the cluster can route them."""

import ipaddress
from collections.abc import Sequence

from podling.kube.objects.meta import Object

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

#: The first and last address of each block that a cluster routes to its Services. If there are no
#: blocks, routing is somebody else's task and every range is accepted.
Routed = Sequence[tuple[str, str]]


def networks(service_cidr: Object) -> list[Network]:
    """Return the ranges of a ServiceCIDR."""
    return [ipaddress.ip_network(each) for each in service_cidr["spec"].get("cidrs") or ()]


def routing_problem(service_cidr: Object, routed: Routed) -> str:
    """Return why Services in a ServiceCIDR could not be reached, or "" if they can."""
    blocks = [tuple(map(ipaddress.ip_address, block)) for block in routed]
    for network in networks(service_cidr) if blocks else ():
        if not any(
            first.version == network.version
            and int(first) <= int(network[0]) <= int(network[-1]) <= int(last)
            for first, last in blocks
        ):
            choices = " or ".join(f"from {first} to {last}" for first, last in routed)
            return f"this cluster cannot route {network} to Services, only addresses {choices}"
    return ""
