"""Widens the HTTP/2 windows of fast uploads, which can send only one window per round trip. Pure.

The proxy must buffer a whole window if the endpoint stops reading. So a window grows only while its
data is taken quickly, and all windows share a budget.
"""

from dataclasses import dataclass

from podling.proxy.http_core import limits

FAST_SECONDS = 1.0
"""A window doubles if as many bytes arrive within this time."""


@dataclass(slots=True)
class WindowBudget:
    """The bytes by which the windows of a node may still grow."""

    left: int = limits.WINDOWS_BYTES


class UploadWindow:
    """The window of one stream. What it has above its first size is missing from the budget."""

    def __init__(self, budget: WindowBudget, now: float) -> None:
        self.size = limits.STREAM_WINDOW
        self._budget = budget
        self._received = 0
        self._since = now

    def receive(self, count: int, now: float) -> bool:
        """Count bytes that have arrived, and return whether the window has grown."""
        self._received += count
        if self._received < self.size:
            return False
        is_fast = now - self._since < FAST_SECONDS
        self._received = 0
        self._since = now
        # The more of the budget is used, the smaller are the windows that may take from it.
        if not is_fast or self.size >= min(limits.STREAM_WINDOW_MAX, self._budget.left // 4):
            return False
        self._budget.left -= self.size
        self.size *= 2
        return True

    def close(self) -> None:
        self._budget.left += self.size - limits.STREAM_WINDOW
