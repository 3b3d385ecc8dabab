"""Functions that run simulation schedules and summarize their outcomes."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from podling.tools.simulate.store.director import Director, Outcome
from podling.tools.simulate.store.member import NoBug
from podling.tools.simulate.store.schedule import Schedule


def run(schedule: Schedule, bug: NoBug | None = None) -> Outcome:
    """Run a schedule, optionally with an injected bug."""
    with quiet():
        return Director(schedule, bug).run()


@contextmanager
def quiet() -> Iterator[None]:
    """Suppress Podling's logging. Simulated members fail constantly, and their messages are
    noise.
    """
    logger = logging.getLogger("podling")
    before = logger.level
    logger.setLevel(logging.CRITICAL + 1)
    try:
        yield
    finally:
        logger.setLevel(before)


def summary(outcome: Outcome) -> str:
    """Return a one-line summary of a run."""
    counts = outcome.counts
    members = outcome.schedule.settings.members
    return (
        f"{members} {'member' if members == 1 else 'members'}, {outcome.seconds:.1f} s, "
        f"{counts['leader']} elections won, {counts['kill'] + counts['power-loss']} crashes, "
        f"{counts['apply']} commands committed, {counts['answer']} answers, "
        f"{counts['unknown']} of unknown outcome"
    )
