"""When to submit the proposals that are queued.

What a batch costs, in messages, writes to disk and turns of the loop, hardly depends on its size.
So while one is on its way the next gathers, as in group commit. And when one is done, those who
were answered are likely to ask again, one by one and within a moment: as many as there were are
waited for, for a fraction of what a commit takes.

    clients                     1 . . . 1 . . . 1         each asks again when it is answered
    submitted, one client       1       1       1         nothing to gather
    sixteen, at once            1 15 1 15 1 15            the first goes alone, the others behind it
    sixteen, gathered           1 15 16 16 16 16
"""

import asyncio
from collections.abc import Callable

MAX_DELAY = 0.005
"""The longest delay of a proposal, in seconds: round trips may be slow, or no more may come."""
DELAY_EACH = 0.00025
"""Seconds for each proposal of the last batch, for which those that come after it are waited for;
about what it takes a client over gRPC to be answered and ask again."""


class ProposalBatcher:
    """Decides for one replica; `wake` is called when what is held may go."""

    def __init__(self, loop: asyncio.AbstractEventLoop, wake: Callable[[], None]) -> None:
        self._loop = loop
        self._wake = wake
        self._last = 0
        """How many were submitted the last time."""
        self._timer: asyncio.TimerHandle | None = None
        self._until = 0.0
        """When the timer fires."""
        self._behind_others = False
        """Whether the timer runs because others are on their way."""

    def hold(self, queued: int, *, in_flight: bool) -> bool:
        """Whether to delay the queued proposals a moment longer, given their number."""
        if not in_flight and queued >= self._last:
            return False
        if self._timer is None or (self._behind_others and not in_flight):
            self.stop()
            patience = MAX_DELAY if in_flight else min(self._last * DELAY_EACH, MAX_DELAY)
            self._until = self._loop.time() + patience
            self._timer = self._loop.call_at(self._until, self._wake)
            self._behind_others = in_flight
            return True
        return self._loop.time() < self._until

    def submitted(self, count: int) -> None:
        """Record how many proposals were submitted."""
        self._last = count
        self.stop()

    def stop(self) -> None:
        """Hold nothing any more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
