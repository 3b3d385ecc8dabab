"""Adds the requests of an HTTP proxy to its node's `TrafficCounts`."""

from collections.abc import Callable

from podling.proxy.http_core.balancing import Address
from podling.proxy.http_core.forwarding import Finished, Forwarding
from podling.proxy.http_core.table import ServicePort
from podling.proxy.traffic import FROM, REQUESTS, TO, Edge, TrafficCounts


def count(
    forwarding: Forwarding, traffic: TrafficCounts, called: Callable[[Finished], str] = lambda _: ""
) -> None:
    """`called` returns the Service that the client itself has called, which only the mesh knows."""
    now = forwarding.loop.time

    def finished(request: Finished) -> None:
        if not traffic.counting:
            return
        failed, own = request.status >= 500, called(request)
        if own:
            traffic.add(Edge(REQUESTS, own, FROM, request.peer.address), 1, failed, now())
        if request.target is not None and request.target.service != own:
            traffic.add(
                Edge(REQUESTS, request.target.service, FROM, request.route), 1, failed, now()
            )

    def attempted(target: ServicePort, endpoint: Address, failed: bool) -> None:
        if traffic.counting:
            traffic.add(Edge(REQUESTS, target.service, TO, endpoint[0]), 1, failed, now())

    forwarding.observers.append(finished)
    forwarding.attempted = attempted
    traffic.ejections.append(forwarding.balancers.ejected)
