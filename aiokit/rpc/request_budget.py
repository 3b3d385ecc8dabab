"""Limits the bytes of the large requests that are received and served at once. Pure."""

from collections import Counter, OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass

SHARES = 4
"""The number of connections that it takes to use up a budget."""


@dataclass(slots=True, eq=False)
class Claim:
    """The memory for one whole request, so that no request waits while it holds a part."""

    connection: Hashable
    size: int
    on_granted: Callable[[], None]
    granted: bool = False


class RequestBudget:
    """Grants claims while neither the total nor their connection's share is used up.

    The last claim may exceed both, so one of any size gets its turn. Connections take turns.
    """

    def __init__(self, total: int, patience: float = 10.0) -> None:
        self.used = 0
        self.patience = patience
        """The seconds after which a request that makes no progress must give way to others."""
        self._total = total
        self._held: Counter[Hashable] = Counter()
        self._waiting: OrderedDict[Hashable, OrderedDict[Claim, None]] = OrderedDict()

    @property
    def contended(self) -> bool:
        """Whether claims wait because the total is used up."""
        return self.used >= self._total and bool(self._waiting)

    def add(self, claim: Claim) -> None:
        self._waiting.setdefault(claim.connection, OrderedDict())[claim] = None
        self._grant()

    def remove(self, claim: Claim) -> None:
        """Give up a claim, whether it was granted or not."""
        if claim.granted:
            self._count(claim.connection, -claim.size)
            self._grant()
        else:
            self._stop_waiting(claim)

    def _grant(self) -> None:
        while self.used < self._total and (claim := self._next()):
            self._waiting.move_to_end(claim.connection)
            self._stop_waiting(claim)
            self._count(claim.connection, claim.size)
            claim.granted = True
            claim.on_granted()

    def _next(self) -> Claim | None:
        for connection, claims in self._waiting.items():
            if self._held[connection] * SHARES < self._total:
                return next(iter(claims))
        return None

    def _stop_waiting(self, claim: Claim) -> None:
        del self._waiting[claim.connection][claim]
        if not self._waiting[claim.connection]:
            del self._waiting[claim.connection]

    def _count(self, connection: Hashable, size: int) -> None:
        self.used += size
        self._held[connection] += size
        if not self._held[connection]:
            del self._held[connection]
