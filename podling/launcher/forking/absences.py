"""Decides how long clients wait for a node whose process has ended. No I/O."""

from dataclasses import dataclass

WAIT_SECONDS = 30.0
"""The longest time for which the sockets of an ended process stay open."""
CLAIM_SECONDS = 5.0
"""The time that a successor gets for its next socket, once it knows the Services."""


@dataclass(slots=True)
class _Absence:
    limit: float
    deadline: float
    is_synced: bool = False


class Absences:
    """The nodes whose sockets wait for a new process. Times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Absence] = {}

    @property
    def nodes(self) -> list[str]:
        return list(self._nodes)

    def begin(self, node: str, now: float) -> None:
        """Begin to wait. A successor that ends before it has served does not prolong the wait."""
        earlier = self._nodes.get(node)
        limit = earlier.limit if earlier and not earlier.is_synced else now + WAIT_SECONDS
        self._nodes[node] = _Absence(limit, limit)

    def synced(self, node: str, now: float) -> None:
        """Note that the successor knows the Services, and so will soon have all that it wants."""
        if node in self._nodes:
            self._nodes[node].is_synced = True
            self.claimed(node, now)

    def claimed(self, node: str, now: float) -> None:
        """Note that the successor is still asking for sockets."""
        absence = self._nodes.get(node)
        if absence is not None and absence.is_synced:
            absence.deadline = min(absence.limit, now + CLAIM_SECONDS)

    def end(self, node: str) -> None:
        self._nodes.pop(node, None)

    def is_over(self, node: str, now: float) -> bool:
        return self._nodes[node].deadline <= now

    def timeout(self, now: float) -> float | None:
        """Seconds until the next wait is over; None if there is none."""
        return min((max(0.0, each.deadline - now) for each in self._nodes.values()), default=None)
