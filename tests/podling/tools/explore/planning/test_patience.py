"""How long an operator may be silent."""

import pytest

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.scenario import Scenario


@pytest.mark.parametrize(
    ("back_offs", "seconds"), [([], 10), ([1], 10), ([20, 30, 2], 45), ([80], 90)]
)
def test_patience_is_half_as_long_again_as_the_longest_back_off_within_bounds(back_offs, seconds):
    patience = Patience(Scenario())
    patience.back_offs += back_offs
    assert patience.seconds == seconds


def test_a_repeat_that_is_still_awaited_counts_as_a_back_off():
    patience = Patience(Scenario())
    patience.awaited["a run"] = 20
    assert patience.seconds == 30


def test_patience_is_at_least_twice_the_time_to_settle():
    assert Patience(Scenario(settle=60)).seconds == 120


@pytest.mark.parametrize(("given", "seconds"), [(None, 90), (3, 3)])
def test_the_longest_back_off_is_assumed_unless_the_user_has_chosen(given, seconds):
    patience = Patience(Scenario(patience=given))
    patience.assume_the_longest()
    assert patience.seconds == seconds


@pytest.mark.parametrize(
    ("waited", "needed", "expected"), [(20, 25, False), (20, 26, True), (80, 200, False)]
)
def test_a_run_needs_longer_only_if_it_has_waited_much_too_little(waited, needed, expected):
    assert Problem(1, patience=waited).needs_longer(needed) == expected


@pytest.mark.parametrize(
    ("given", "pause", "awaits_repeat", "seconds"),
    [(None, 0, False, 10), (None, 20, False, 30), (None, 0, True, 90), (3, 20, True, 3)],
)
def test_a_step_gets_more_after_a_pause_or_a_failed_write(given, pause, awaits_repeat, seconds):
    assert Patience(Scenario(patience=given)).in_step(pause, awaits_repeat=awaits_repeat) == seconds


@pytest.mark.parametrize(("pause", "seconds"), [(1, 4), (4, 6), (7, 8)])
def test_a_pause_without_faults_lengthens_the_rest_up_to_twice_the_settle_time(pause, seconds):
    patience = Patience(Scenario(settle=4))
    patience.note_step(pause, spins=True)
    patience.note_step(0, spins=False)
    assert (patience.rest, patience.spins) == (seconds, True)
