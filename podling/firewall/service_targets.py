"""The endpoints to which the kernel sends the connections of pods to a Service."""

from typing import NamedTuple

#: An address, a port, and TCP or UDP.
Frontend = tuple[str, int, str]
Endpoint = tuple[str, int]


class Target(NamedTuple):
    """Where the connections to a frontend go. Without endpoints, they are refused."""

    service: str
    port: str
    endpoints: tuple[Endpoint, ...]
    affinity_seconds: int = 0
    is_dropped: bool = False
    """Whether to drop them instead of refusing, as when a traffic policy excludes all endpoints."""
    serving: tuple[Endpoint, ...] = ()
    """Endpoints that keep their UDP flows even if they get no new ones, such as draining ones."""

    def affinity_set_name(self, endpoint: Endpoint) -> str:
        """Return the name of the set of clients that session affinity keeps with an endpoint."""
        return "{}/{}/{}-{}".format(self.service, self.port, *endpoint)
