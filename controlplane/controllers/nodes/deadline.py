"""The time by which a node must be heard, which moves while the store takes no writes. Pure.

Trial writes show whether the node could have written its Lease:

    a prompt write               the deadline stays
    a slow write                 it moves by the delay
    a failed or stalled write    the node gets a new grace period, since it has to find a server

The pause between two successful writes counts against the node. So a store that is always slow
delays the verdict on a dead node, but does not prevent it.
"""

from dataclasses import dataclass

# These four are shares of the grace period.
OBSERVED = 2 / 3
"""The time before a deadline in which writes are tried. A healthy node renews before it begins."""
PAUSE = 1 / 12
"""The time between two trial writes."""
PROMPT = 1 / 40
"""The time that a write may take without moving the deadline."""
STALLED = 1 / 4
"""The delay above which a write has probably waited for a quorum."""
STALLS_MAX = 2
"""After so many stalls that were shorter than the grace period, the store counts as merely slow."""


@dataclass(slots=True)
class Deadline:
    """One deadline. Its times are seconds on a monotonic clock."""

    due: float
    """When it passes if all writes are prompt."""
    grace: float
    next_write: float
    """When the next write should succeed. One that begins late counts as slow, because this
    process may have been paused together with the store.
    """
    extension: float = 0.0
    stalls: int = 0

    def left(self, now: float) -> float:
        return self.due + self.extension - now

    def wrote(self, now: float) -> None:
        """Account for a successful write."""
        delay = now - self.next_write
        self.next_write = now + PAUSE * self.grace
        if delay > self.grace:
            self.restart(now)
        elif delay > STALLED * self.grace and self.stalls < STALLS_MAX:
            self.stalls += 1
            self.restart(now)
        elif delay > PROMPT * self.grace:
            self.extension += delay

    def restart(self, now: float) -> None:
        """Leave the node at least a whole grace period from now."""
        self.next_write = now + PAUSE * self.grace
        self.extension = max(self.extension, now + self.grace - self.due)
