"""Minimizes a failing schedule by delta debugging (Zeller and Hildebrandt, 2002).

Events are removed in ever smaller chunks, as long as the rest still violates the same invariant.
The rest is replayed with the same seed, so every attempt is as reproducible as the original run.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from podling.tools.simulate.store.director import Outcome
from podling.tools.simulate.store.schedule import Event, Schedule

#: Carries a schedule out.
Run = Callable[[Schedule], Outcome]


def shrink(failed: Outcome, run: Run, *, attempts: int = 400) -> Outcome:
    """Return the outcome of the shortest schedule, found in `attempts` runs, that fails like
    `failed`.
    """
    if failed.violation is None:
        raise ValueError("there is nothing to shrink: the run did not fail")
    search = _Search(failed, failed.violation.invariant, run, attempts)
    search.cut_end()
    size = max(len(search.best.schedule.events) // 2, 1)
    while size:
        if not search.without_pieces(size):
            size //= 2
    return search.best


class _Search:
    """The state of a shrinking search: the shortest failure so far and the attempts left."""

    def __init__(self, failed: Outcome, invariant: str, run: Run, attempts: int) -> None:
        self.best = failed
        self._invariant = invariant
        self._run = run
        self._left = attempts

    def cut_end(self) -> None:
        """Drop the events scheduled after the violation, which cannot have caused it."""
        schedule, seconds = self.best.schedule, self.best.seconds
        before = [event for event in schedule.events if event.at <= seconds]
        if len(before) < len(schedule.events):
            self._try(before)

    def without_pieces(self, size: int) -> bool:
        """Try removing each chunk of `size` events. Return whether this size is worth another
        pass.
        """
        shorter = False
        start = 0
        while start < len(self.best.schedule.events):
            events = self.best.schedule.events
            if self._try([*events[:start], *events[start + size :]]):
                shorter = True
            else:
                start += size
        return shorter and size > 1

    def _try(self, events: Sequence[Event]) -> bool:
        if self._left <= 0:
            return False
        self._left -= 1
        outcome = self._run(replace(self.best.schedule, events=tuple(events)))
        if outcome.violation is None or outcome.violation.invariant != self._invariant:
            return False
        self.best = outcome
        return True
