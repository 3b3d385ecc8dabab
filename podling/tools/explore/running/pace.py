"""Measures how long a cluster has been at rest, also on a busy machine. Pure."""

from dataclasses import dataclass

POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.2, 1.0
BUSY_WEIGHT = 0.1
"""How much a moment counts in which the operator computes or waits for a CPU. It is not zero, so
that every wait ends even if the operator spins."""
HOT_CHANGES = 100


@dataclass(slots=True)
class Pace:
    """The clocks of one step. They run only between polls, so a slow cluster slows them too."""

    elapsed: float = 0.0
    idle: float = 0.0
    """Seconds since the last change."""
    longest_pause: float = 0.0
    """The longest time without a change that was followed by one."""
    stalled: float = 0.0
    """Seconds since an object changed that had not changed in this step before."""
    repeats: int = 0
    """The changes in that time."""
    changes: int = 0

    @property
    def interval(self) -> float:
        """Seconds until the next poll."""
        return min(POLL_SECONDS_MAX, max(POLL_SECONDS_MIN, self.idle / 2))

    def is_hot(self, seconds: float) -> bool:
        """Return whether the same objects have been written over and over for that long."""
        return not self.idle and self.repeats >= HOT_CHANGES and self.stalled >= seconds

    def begin_again(self) -> None:
        """Give the operator its full time, after something has happened that is not a change."""
        self.idle = self.stalled = self.repeats = 0

    def advance(self, changes: int, *, is_progress: bool, is_busy: bool) -> None:
        """Take the result of a poll that followed a wait of `interval`."""
        seconds = self.interval * (BUSY_WEIGHT if is_busy and not changes else 1)
        self.elapsed += seconds
        self.changes += changes
        self.stalled = 0 if is_progress else self.stalled + seconds
        self.repeats = 0 if is_progress else self.repeats + changes
        if changes:
            self.longest_pause = max(self.longest_pause, self.idle + seconds)
        self.idle = 0 if changes else self.idle + seconds
