"""Measures how long a cluster has been at rest, also on a busy machine. Pure."""

from dataclasses import dataclass

POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.2, 1.0
BUSY_WEIGHT = 0.1
"""The weight of time in which the operator is runnable.

It is above zero, so that every wait ends even if the operator spins.
"""
HOT_CHANGES = 100


@dataclass(slots=True)
class Pace:
    """The timers of one step. They exclude the time spent polling, to tolerate a slow cluster."""

    elapsed: float = 0.0
    idle: float = 0.0
    """Seconds since the last change."""
    longest_pause: float = 0.0
    """The longest time without a change that was followed by one."""
    stalled: float = 0.0
    """Seconds since the last progress, which is an object's first change in this step."""
    repeats: int = 0
    """The number of changes since the last progress."""
    changes: int = 0

    @property
    def interval(self) -> float:
        """Seconds until the next poll."""
        return min(POLL_SECONDS_MAX, max(POLL_SECONDS_MIN, self.idle / 2))

    def is_hot(self, seconds: float) -> bool:
        """Return whether a hot loop has been rewriting the same objects for `seconds`."""
        return not self.idle and self.repeats >= HOT_CHANGES and self.stalled >= seconds

    def reset_idle(self) -> None:
        """Reset the idle and stall timers after an event other than a write, such as a restart."""
        self.idle = self.stalled = self.repeats = 0

    def advance(self, changes: int, *, is_progress: bool, is_busy: bool) -> None:
        """Advance the timers by one `interval`, given the result of the poll that followed it."""
        seconds = self.interval * (BUSY_WEIGHT if is_busy and not changes else 1)
        self.elapsed += seconds
        self.changes += changes
        self.stalled = 0 if is_progress else self.stalled + seconds
        self.repeats = 0 if is_progress else self.repeats + changes
        if changes:
            self.longest_pause = max(self.longest_pause, self.idle + seconds)
        self.idle = 0 if changes else self.idle + seconds
