"""Turns the nodes' successive readings of their counts into rates. Pure."""

from collections import deque
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from msgspec import Struct

from podling.proxy.traffic import Edge

READINGS: Final = 6
"""The number of readings of each node over which rates are averaged."""
AGE_MAX: Final = 7.0
"""Seconds after which a reading is too old to tell the present rates."""


class Reading(Struct, frozen=True):
    """A node's response to `/traffic`."""

    began: float
    now: float
    edges: list[tuple[str, str, str, str, int, int]]
    ejected: list[tuple[str, str]]
    unserved: dict[str, str] = {}


@dataclass(slots=True)
class Rate:
    """Requests or connections per second."""

    total: float = 0.0
    failed: float = 0.0

    def add(self, other: Rate) -> None:
        self.total += other.total
        self.failed += other.failed


class Rates:
    """The latest readings of each node."""

    def __init__(self) -> None:
        self._readings: dict[str, deque[Reading]] = {}

    def record(self, node: str, reading: Reading) -> None:
        readings = self._readings.setdefault(node, deque(maxlen=READINGS))
        if not readings or readings[-1].began != reading.began:
            readings.clear()
            readings.append(Reading(reading.began, reading.began, [], []))
        readings.append(reading)
        while reading.now - readings[0].now > AGE_MAX:
            readings.popleft()

    @property
    def is_complete(self) -> bool:
        """Whether there are rates of every node. They take two readings."""
        return all(each[0].now < each[-1].now for each in self._readings.values())

    def keep_only(self, nodes: Collection[str]) -> None:
        self._readings = {node: each for node, each in self._readings.items() if node in nodes}

    def by_service(self) -> dict[str, dict[Edge, Rate]]:
        """Return the rates that are above zero, added up over all nodes."""
        found: dict[str, dict[Edge, Rate]] = {}
        for readings in self._readings.values():
            first, last = readings[0], readings[-1]
            before, seconds = {row[:4]: row[4:] for row in first.edges}, last.now - first.now
            for row in last.edges if seconds > 0 else ():
                edge, (total, failed) = Edge(*row[:4]), before.get(row[:4], (0, 0))
                if row[4:] != (total, failed):
                    rate = Rate((row[4] - total) / seconds, (row[5] - failed) / seconds)
                    found.setdefault(edge.service, {}).setdefault(edge, Rate()).add(rate)
        return found

    def ejected(self) -> dict[tuple[str, str], list[str]]:
        """Return the nodes that have ejected an endpoint, by its Service and its address."""
        found: dict[tuple[str, str], list[str]] = {}
        for node, readings in sorted(self._readings.items()):
            for endpoint in readings[-1].ejected:
                found.setdefault(endpoint, []).append(node)
        return found

    def unserved(self) -> dict[str, str]:
        """Return a sentence for each Service of which a node does not serve all ports."""
        return {
            service: f"{node} does not serve all of its ports: {why}"
            for node, readings in sorted(self._readings.items(), reverse=True)
            for service, why in readings[-1].unserved.items()
        }
