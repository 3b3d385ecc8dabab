"""Counts what a node's proxies carry, but only while `podling ui` reads the counts.

Pure; `now` is the event loop's time in seconds.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple

REQUESTS, CONNECTIONS = "requests", "connections"
FROM, TO = "from", "to"
IN_KERNEL: Final = "kernel"
"""The side of an edge that counts the connections whose outcome no proxy sees."""
LINGER_SECONDS: Final = 10.0
"""Seconds after the last reading at which counting ends."""
EDGES_MAX: Final = 5000
RESTART_SECONDS: Final = 300.0
"""Counting starts over this often, which forgets the Services and pods that are gone."""


class Edge(NamedTuple):
    """One way into or out of a Service."""

    unit: str
    """REQUESTS for the HTTP proxies, and CONNECTIONS for TCP connections and UDP flows."""
    service: str
    side: str
    """FROM, TO or IN_KERNEL."""
    other: str
    """FROM: the name of a route's rule, or a client's IP address. TO: an endpoint's IP address."""


class TrafficCounts:
    """The counts of one node."""

    def __init__(self, unserved: Callable[[], Mapping[str, str]] = dict) -> None:
        """`unserved` returns for each Service why the node does not serve all of its ports."""
        self._unserved = unserved
        self.counting = False
        """Proxies check this before they build an `Edge`."""
        self.ejections: list[Callable[[], Iterable[tuple[str, str]]]] = []
        """Each returns the Service and the IP address of the endpoints that a proxy has ejected."""
        self.on_counting: list[Callable[[], None]] = []
        """Called at each reading, for sources that must be turned on."""
        self._counts: dict[Edge, list[int]] = {}
        self._began = 0.0
        self._until = 0.0

    def add(self, edge: Edge, total: int, failed: int, now: float) -> None:
        """Beyond EDGES_MAX, new edges are left out until the next reading."""
        if now >= self._until:
            self.counting, self._counts = False, {}
        elif edge in self._counts or len(self._counts) < EDGES_MAX:
            counts = self._counts.setdefault(edge, [0, 0])
            counts[0] += total
            counts[1] += failed

    def add_connection(self, service: str, client: str, endpoint: str, now: float) -> None:
        """Count a connection that the kernel carries."""
        self.add(Edge(CONNECTIONS, service, IN_KERNEL, ""), 1, 0, now)
        self.add(Edge(CONNECTIONS, service, FROM, client), 1, 0, now)
        self.add(Edge(CONNECTIONS, service, TO, endpoint), 1, 0, now)

    def read(self, now: float) -> dict[str, object]:
        """Return the counts since the time `began`, and count for another LINGER_SECONDS."""
        if now >= self._until:
            self._counts, self._began = {}, now
        self.counting, self._until = True, now + LINGER_SECONDS
        for notify in self.on_counting:
            notify()
        reading: dict[str, object] = {
            "began": self._began,
            "now": now,
            "edges": [[*edge, *counts] for edge, counts in self._counts.items()],
            "ejected": sorted({each for source in self.ejections for each in source()}),
            "unserved": self._unserved(),
        }
        if len(self._counts) >= EDGES_MAX or now - self._began >= RESTART_SECONDS:
            self._counts, self._began = {}, now
        return reading
