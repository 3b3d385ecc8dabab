"""Measures how long a cluster has been at rest, also on a busy machine. Pure."""

from collections.abc import Set
from dataclasses import dataclass, field
from typing import NamedTuple

POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.2, 1.0
BUSY_WEIGHT = 0.1
"""The weight of time in which the operator is runnable.

It is above zero, so that every wait ends even if the operator spins.
"""
HOT_CHANGES = 100


class Work(NamedTuple):
    """What the programs of a run and its cluster have done in one interval, apart from writes."""

    is_busy: bool = False
    """Whether a program was runnable at its end."""
    requests: Set[str] = frozenset()
    """What the operator has asked of the API."""
    ran: float = 0.0
    """The share of the interval in which a thread has used a CPU."""
    waited: float = 0.0
    """The share in which a thread has waited for one."""

    @property
    def weight(self) -> float:
        return BUSY_WEIGHT if self.is_busy else max(BUSY_WEIGHT, 1 - self.waited)


@dataclass(slots=True)
class Rest:
    """The evidence, since the last change, that the operator has finished.

    An operator that asks the API for something new is still working. One that only repeats its
    requests is polling. Time in which it computes or starves shows nothing.
    """

    quiet: float = 0.0
    """The seconds without work since the last new request."""
    longest: float = 0.0
    """The highest that `quiet` has been."""
    spun: float = 0.0
    """The weighted seconds of computing since the last new request."""
    awaited: float = 0.0
    """The seconds in all, of any kind."""
    requests: set[str] = field(default_factory=set)

    def advance(self, seconds: float, work: Work) -> None:
        self.awaited += seconds
        if not work.requests <= self.requests:
            self.requests |= work.requests
            self.quiet = self.spun = 0.0
        elif work.requests:
            self.quiet += seconds * work.weight
        elif not work.is_busy:
            self.quiet += seconds * max(0.0, 1 - work.ran - work.waited)
        elif work.ran >= BUSY_WEIGHT:
            self.spun += seconds * BUSY_WEIGHT
        self.longest = max(self.longest, self.quiet)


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
    rest: Rest = field(default_factory=Rest, compare=False)
    longest_rest: float = field(default=0.0, compare=False)
    """The longest time in which the operator seemed to have finished, until a change followed."""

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
        self.rest = Rest()

    def advance(self, changes: int, *, is_progress: bool, work: Work) -> None:
        """Advance the timers by one `interval`, given the result of the poll that followed it."""
        seconds = self.interval * (1 if changes else work.weight)
        self.elapsed += seconds
        self.changes += changes
        self.stalled = 0 if is_progress else self.stalled + seconds
        self.repeats = 0 if is_progress else self.repeats + changes
        if changes:
            self.longest_pause = max(self.longest_pause, self.idle + seconds)
            self.longest_rest = max(self.longest_rest, self.rest.longest + seconds)
            self.rest = Rest()
        else:
            self.rest.advance(self.interval, work)
        self.idle = 0 if changes else self.idle + seconds
