"""Decides when a leader tells its followers of a commit in a message of its own.

Normally that is at once, since their clients and watches wait for it. But while the leader's own
clients write back to back, the next append carries the commit index, which saves a third of all
messages. If that append does not come, the notice is `PATIENCE` late.
"""

import asyncio
import math
from collections.abc import Callable

PATIENCE = 0.003
"""Seconds after a commit within which the next proposal counts as back to back."""
SHARED = 0.1
"""Seconds after a follower's request for which no notice is held."""


class CommitNotices:
    """`wake` is called when a held notice is due."""

    def __init__(self, loop: asyncio.AbstractEventLoop, wake: Callable[[], None]) -> None:
        self.held = False
        self._loop = loop
        self._wake = wake
        self._committed_at = self._asked_at = -math.inf
        self._timer: asyncio.TimerHandle | None = None

    def proposed(self) -> None:
        """Record that the leader has appended proposals of its own clients."""
        now = self._loop.time()
        self.held = now - self._committed_at < PATIENCE and now - self._asked_at > SHARED
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def asked(self) -> None:
        """Record that a follower has forwarded a write or a read."""
        self._asked_at = self._loop.time()
        self.held = False

    def committed(self) -> None:
        self._committed_at = self._loop.time()
        if self.held and self._timer is None:
            self._timer = self._loop.call_later(PATIENCE, self._release)

    def _release(self) -> None:
        self.held, self._timer = False, None
        self._wake()
