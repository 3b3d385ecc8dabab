"""The client, informers and Event recorder that the controllers of routes work with."""

from dataclasses import dataclass
from random import Random

from podling.aiokit.backoff import Backoff
from podling.aiokit.clock import WallClock
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory

USER = "podling:traffic-controller"
"""The user as whom the controllers write."""


@dataclass(frozen=True, slots=True)
class RoutesContext:
    """The dependencies of a controller that runs in the leading replica."""

    client: Client
    informers: InformerFactory
    events: EventRecorder
    clock: WallClock
    rng: Random

    def backoff(self) -> Backoff:
        return Backoff(first=0.05, cap=30.0, rng=self.rng)
