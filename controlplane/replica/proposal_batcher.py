"""Decides when to submit queued proposals, so that they form large batches.

The cost of a batch, in messages, disk writes and loop iterations, hardly depends on its size. So
while one batch is in flight, the next one gathers, as in group commit. When a batch is done, its
clients are likely to send their next requests within a moment, so the batcher waits for that many
proposals, for a fraction of the time that a commit takes.

    clients                     1 . . . 1 . . . 1         each sends again when it is answered
    submitted, one client       1       1       1         nothing to gather
    sixteen, immediately        1 15 1 15 1 15            the first goes alone, the others after it
    sixteen, gathered           1 15 16 16 16 16
"""

import asyncio
from collections.abc import Callable

MAX_DELAY = 0.005
"""Longest delay of a proposal, in seconds, since round trips may be slow or no more may come."""
DELAY_EACH = 0.00025
"""Seconds to wait for the next batch, per proposal in the last one. It is about the time that a
gRPC client needs to get a response and send its next request.
"""


class ProposalBatcher:
    """Decides when one replica submits its queued proposals. `wake` is called when a delay has
    ended.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, wake: Callable[[], None]) -> None:
        self._loop = loop
        self._wake = wake
        self._last = 0
        """Number of proposals in the last submitted batch."""
        self._timer: asyncio.TimerHandle | None = None
        self._due = False
        """Whether the timer has fired. The clock cannot tell, since uvloop rounds its timers."""
        self._behind_others = False
        """Whether the timer is running because another batch is in flight."""

    def hold(self, queued: int, *, in_flight: bool) -> bool:
        """Whether to delay the queued proposals a moment longer, given their number."""
        if not in_flight and queued >= self._last:
            return False
        if self._timer is None or (self._behind_others and not in_flight):
            self.stop()
            patience = MAX_DELAY if in_flight else min(self._last * DELAY_EACH, MAX_DELAY)
            self._timer = self._loop.call_later(patience, self._fire)
            self._behind_others = in_flight
        return not self._due

    def _fire(self) -> None:
        self._due = True
        self._wake()

    def submitted(self, count: int) -> None:
        """Record how many proposals were submitted."""
        self._last = count
        self.stop()

    def stop(self) -> None:
        """Cancel the timer, so that nothing is held back any more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer, self._due = None, False
