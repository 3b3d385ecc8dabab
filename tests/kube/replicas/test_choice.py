"""Single decisions about replicas. `test_finder.py` plays whole faults."""

import pytest

from podling.kube.replicas.choice import Pace, ReplicaChoice

A, B, C = ((name, 6443) for name in "abc")


@pytest.fixture
def choice():
    """A has been asked at the time 0, and is overdue from 1."""
    choice = ReplicaChoice([A, B], Pace(quiet=2, patience=1, tolerance=3))
    assert choice.take_probes(0) == [A]
    return choice


def answer(choice, server, *times, is_ready=True):
    for time in times:
        choice.check(server, time)
        choice.take_probes(time)
        choice.answered(server, is_ready, time)


def test_a_server_is_left_at_another_s_second_answer_and_abandoned_later(choice):
    answer(choice, B, 1)
    assert choice.current == A
    answer(choice, B, 2, 3)
    assert (choice.current, choice.avoided(), choice.abandoned()) == (B, {A}, set())
    answer(choice, B, 4)
    assert choice.abandoned() == {A}


def test_a_server_that_answers_only_every_other_time_is_no_better(choice):
    for time in (1, 3, 5):
        answer(choice, B, time)
        answer(choice, B, time + 1, is_ready=False)
    assert choice.current == A


def test_a_late_answer_saves_open_connections_and_only_a_prompt_one_earns_new_ones(choice):
    answer(choice, B, 1, 4)
    choice.answered(A, True, 4)
    assert (choice.avoided(), choice.abandoned()) == ({A}, set())
    answer(choice, A, 5)
    assert (choice.current, choice.avoided()) == (B, set())


def test_no_server_is_avoided_once_the_better_one_fails_too(choice):
    answer(choice, B, 1, 2)
    choice.answered(A, True, 3)
    answer(choice, B, 3, is_ready=False)
    assert not choice.avoided()


@pytest.mark.parametrize(("sent_at", "chosen"), [(0.5, A), (-1, B)])
def test_a_write_speaks_for_its_server_unless_it_took_too_long(choice, sent_at, chosen):
    answer(choice, B, 1)
    choice.worked(A, sent_at, 1.5)
    answer(choice, B, 2)
    assert choice.current == chosen


def test_many_failed_requests_cause_few_probes(choice):
    choice.answered(A, True, 0)
    choice.check(A, 0.1)
    assert choice.next_probe() == 1


def test_after_a_refusal_a_replica_that_is_known_to_be_ready_comes_first(choice):
    answer(choice, C, 0)
    choice.set_replicas([A, B, C])
    choice.refused(A, 0.1)
    assert choice.take_probes(0.1) == [B]
    choice.take_probes(100)
    assert (choice.current, choice.ranked()) == (C, [C, B, A])


def test_news_of_a_removed_replica_changes_nothing(choice):
    choice.set_replicas([B])
    choice.set_replicas([])
    choice.worked(A, 0, 0)
    choice.refused(A, 0)
    choice.answered(A, True, 0)
    choice.set_replicas([B, A])
    choice.answered(A, True, 0)
    assert choice.ranked() == [B, A]
