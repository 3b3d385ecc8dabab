"""Waits for conditions in blocking code; the only file that sleeps."""

import time
from collections.abc import Callable
from typing import TypeVar

from podling.launcher.errors import LauncherError

POLL_SECONDS = 0.01

Found = TypeVar("Found")


class WaitTimeout(LauncherError):
    """The condition did not come true in time; the text says which."""


class Deadline:
    """One time-out for all that a command waits for, in seconds from now."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._end = time.monotonic() + seconds

    @property
    def remaining(self) -> float:
        """Seconds; 0 when it has passed."""
        return max(0.0, self._end - time.monotonic())

    def wait_for(
        self,
        condition: Callable[[], Found | None],
        what: Callable[[], str],
        interval: float = POLL_SECONDS,
    ) -> Found:
        """The first true value of `condition()`; raises WaitTimeout, which names `what`."""
        while not (found := condition()):
            if not self.remaining:
                raise WaitTimeout(f"timed out after {self._seconds:.0f} s waiting for {what()}")
            time.sleep(interval)
        return found


def wait_for(
    condition: Callable[[], Found | None], seconds: float, what: Callable[[], str]
) -> Found:
    """The same with a time-out of its own."""
    return Deadline(seconds).wait_for(condition, what)
