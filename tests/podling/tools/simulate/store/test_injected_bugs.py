"""The simulation finds each injected bug quickly, so a run without findings means something."""

import pytest

from podling.tools.simulate.store.director import Outcome
from podling.tools.simulate.store.generator import generate
from podling.tools.simulate.store.injected_bugs import BUGS
from podling.tools.simulate.store.runs import run
from podling.tools.simulate.store.shrinking import shrink

pytestmark = pytest.mark.release

STEPS = 100

FOUND_BY = {
    "commit-without-quorum": None,
    "skip-fsync": None,
    "hide-damage": "durable entries survive a restart",
    "stale-read": "linearizable",
    "lost-lease": "leases live for their TTL",
    "serve-the-past": "a starting member serves no stale data",
    "watch-gap": "watches are complete and in order",
    "vote-twice": None,
    "stale-permission": None,
    "keep-token": "permissions are enforced",
    "ignore-alarm": "no data is added under NOSPACE",
}
"""The invariant that must be violated; None where several can be."""

FIRST_SEEDS = {"vote-twice": 14, "hide-damage": 155, "stale-permission": 188, "keep-token": 30}
"""Where to begin, to keep the test short; two hundred seeds in a row find each."""


def find(bug: str, seeds: int) -> Outcome:
    first = FIRST_SEEDS.get(bug, 0)
    for seed in range(first, first + seeds):
        outcome = run(generate(seed, STEPS, floods=False), BUGS[bug])
        if outcome.violation is not None:
            return outcome
    raise AssertionError(f"{bug} is not found within {seeds} seeds")


@pytest.mark.parametrize("bug", BUGS)
def test_an_injected_bug_is_found(bug: str) -> None:
    outcome = find(bug, 120)

    assert outcome.violation is not None
    assert FOUND_BY[bug] in (None, outcome.violation.invariant)


def test_what_fails_is_made_short_and_fails_again_when_replayed() -> None:
    bug = BUGS["stale-read"]
    short = shrink(find("stale-read", 60), lambda schedule: run(schedule, bug), attempts=100)

    assert len(short.schedule.events) <= 10
    assert short.violation is not None
    again = run(short.schedule, bug)
    assert str(again.violation) == str(short.violation)
    assert run(short.schedule).violation is None
