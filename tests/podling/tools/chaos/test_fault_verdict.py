"""Outages, and what a starved machine excuses."""

import pytest

from podling.tools.chaos.fault_verdict import Call, Finding, longest_outage, weigh
from podling.tools.chaos.starvation import Starvation

CALLS = [
    Call(0, 1, True),
    Call(10, 11, False),
    Call(12, 13, False),
    Call(14, 15, True),
    Call(20, 22, True),
]


@pytest.mark.parametrize(
    ("start", "end", "seconds"), [(0, 30, 5), (0, 10, 1), (16, 30, 2), (10.5, 12.5, 2), (30, 40, 0)]
)
def test_an_outage_lasts_from_the_first_attempt_to_the_next_success(start, end, seconds):
    assert longest_outage(CALLS, start, end).seconds == seconds


def test_starvation_is_the_longest_wait_of_any_one_process():
    starvation = Starvation(list)
    starvation.record(0, 2, {1: 1.0, 2: 0.5})
    starvation.record(2, 4, {1: 0.0, 2: 1.0})
    assert [starvation.between(*times) for times in ((0, 4), (1, 2), (5, 6))] == [1.5, 0.5, 0]


def test_starvation_excuses_only_what_was_late_at_that_time():
    starvation = Starvation(list)
    starvation.record(10, 12, {1: 2.0})
    findings = [
        Finding("late", 13, allowed=4),
        Finding("wrong", 12),
        Finding("wrong", 13),
        Finding("late before", 10, allowed=4),
        Finding("very late", 13, allowed=6),
    ]
    assert weigh(findings, starvation.between) == (
        ("wrong", "late before", "very late"),
        ("late, but the machine starved: a process waited for a CPU for 2.0s of 4.0s",),
    )
