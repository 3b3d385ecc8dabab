"""The informers, clients and Event recorder that the parts of a node's HTTP proxy work with."""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from random import Random

from podling.aiokit.concurrency.tasks import OnDeath
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.proxy.failover import Failover
from podling.proxy.outcomes import Outcomes
from podling.proxy.routes.referents import Referents
from podling.proxy.services.routing_table import ProxyNode
from podling.proxy.traffic import TrafficCounts
from podling.traffic.links import ANY_ORIGIN, INTACT, Links, Origin


@dataclass(frozen=True, slots=True)
class NodeContext:
    """The dependencies of the parts that translate objects on a node."""

    node: ProxyNode
    informers: InformerFactory
    watches: Client
    """The client for watches of single objects, which share one connection."""
    events: EventRecorder
    failover: Failover = field(default_factory=Failover, kw_only=True)
    rng: Random
    on_death: OnDeath | None = None
    traffic: TrafficCounts = field(default_factory=TrafficCounts)
    on_lost_contact: list[Callable[[], None]] = field(default_factory=list)
    """Are called when the node has lost the API, and new clients go to nodes that have not."""
    outcomes: Outcomes = field(default_factory=Outcomes, kw_only=True)
    origin: Origin = field(default=ANY_ORIGIN, kw_only=True)
    relayed: Links = field(default=INTACT, kw_only=True)
    """The injected faults that a proxy applies between a client and an endpoint."""
    trusted_proxies: Sequence[IPv4Network | IPv6Network] = field(default=(), kw_only=True)
    own_networks: Sequence[IPv4Network] = field(default=(), kw_only=True)
    machines: Container[str] = field(default=(), kw_only=True)
    """With `own_networks`, the addresses from which the cluster's machines and pods call."""
    on_full: Callable[[str], Callable[[int], None]] = field(
        default=lambda _proxy: lambda _limit: None, kw_only=True
    )
    """Given a proxy's name, returns what it calls when it resets a connection at its limit."""

    def referents(self, changed: Callable[[], None]) -> Referents:
        return Referents(self.watches, self.rng, changed)
