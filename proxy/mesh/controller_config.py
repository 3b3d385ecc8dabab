"""What the controller of the mesh shares with the component that loads it."""

from collections.abc import Callable
from dataclasses import dataclass

ROUTE_CRDS = ("httproutes.gateway.networking.k8s.io", "grpcroutes.gateway.networking.k8s.io")


@dataclass(frozen=True, slots=True)
class MeshConfig:
    """The settings of the mesh's controller."""

    secret: Callable[[], bytes]
    """Returns what the key of the mesh's CA is derived from, which is the same in each replica."""
    enabled: bool = True
    """If False, the controller only removes what it has created, and says so in Events."""
    network_policy: bool = True
    """Whether the nodes filter the traffic to the pods' own addresses."""
