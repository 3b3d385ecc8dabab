"""Starts the controller of the mesh, and imports it, only once something may ask for the mesh."""

import contextlib
import importlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from podling.aiokit.components import Component
from podling.aiokit.on_demand import OnDemand
from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.proxy.mesh.names import MARKER, PREFIX
from podling.proxy.routes.context import RoutesContext

CONTROLLER = "podling.proxy.mesh.controller"
ROUTE_CRDS = ("httproutes.gateway.networking.k8s.io", "grpcroutes.gateway.networking.k8s.io")
_BY_NAME = {
    kinds.CUSTOM_RESOURCE_DEFINITION: ROUTE_CRDS,
    # The previous leader may have lost its lease before it deleted this.
    kinds.CLUSTER_ROLE_BINDING: ("podling:mesh",),
}


@dataclass(frozen=True, slots=True)
class MeshConfig:
    """The settings of the mesh's controller."""

    secret: Callable[[], bytes]
    """Returns what the key of the mesh's CA is derived from, which is the same in each replica."""
    enabled: bool = True
    """If False, the controller only removes what it has created, and says so in Events."""
    network_policy: bool = True
    """Whether the nodes filter the traffic to the pods' own addresses."""


class MeshActivation(OnDemand):
    """The component that waits for an annotation of the mesh, or for a CRD of routes."""

    def __init__(self, context: RoutesContext, config: MeshConfig) -> None:
        super().__init__("mesh-activation", self._controllers)
        self._context = context
        self._config = config
        watched = (kinds.SERVICE, kinds.NAMESPACE, *_BY_NAME)
        self._informers = [context.informers.informer(kind) for kind in watched]
        self._subscriptions = contextlib.ExitStack()

    async def start(self) -> None:
        for informer in self._informers:
            self._subscriptions.callback(informer.subscribe(partial(self._note, informer)))
        await super().start()

    async def stop(self) -> None:
        self._subscriptions.close()
        await super().stop()

    def _note(self, informer: Informer, key: str) -> None:
        if informer.kind in _BY_NAME:
            if key in _BY_NAME[informer.kind]:
                self.need()
        elif key == MARKER or PREFIX.encode() in (informer.encoded(key) or b""):
            self.need()

    def _controllers(self) -> Iterator[Component]:
        self._subscriptions.close()
        yield from importlib.import_module(CONTROLLER).components(self._context, self._config)
