"""Single decisions about replicas. `test_finder.py` plays whole faults."""

from random import Random

import pytest

from podling.kube.replicas.choice import Pace, ReplicaChoice, Standing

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


def test_a_silent_server_passes_through_every_standing(choice):
    standings = [choice.standing(B), choice.standing(A)]
    for time in (1, 2, 4):
        answer(choice, B, time)
        standings.append(choice.standing(A))
    assert standings == list(Standing)


def random_events(rng, steps):
    """Yield a method's name and arguments. Answers may be unasked for, and timers early."""
    now, health = 0.0, {}
    for _ in range(steps):
        now += rng.choice([0, 0, 0.25, 0.5, rng.random()])
        server = rng.choice([A, B, C])
        if server not in health or rng.random() < 0.03:
            health[server] = rng.choice([0, 0.5, 1])
        works = rng.random() < health[server]
        events = {
            ("take_probes", now + rng.choice([0, 0.001])): 30,
            ("answered", server, works, now): 40 if works else 5,
            ("check", server, now): 10,
            ("worked", server, now - 3 * rng.random(), now): 5 * works,
            ("refused", server, now): 2,
            ("set_replicas", tuple(rng.sample([A, B, C], rng.randrange(4)))): 1,
        }
        yield rng.choices(list(events), list(events.values()))[0]


@pytest.mark.parametrize(
    "pace", [Pace(2, 1, 3), Pace(2, 5), Pace(1, 0.5, 0.5, 0.25), Pace(1, 0.25, 0)], ids=str
)
def test_no_sequence_of_events_breaks_an_invariant(pace):
    seen = set()
    for seed in range(40):
        choice = ReplicaChoice([A, B, C], pace)
        for method, *arguments in random_events(Random(seed), 300):
            getattr(choice, method)(*arguments)
            assert choice.current in choice.replicas, seed
            assert choice.abandoned() <= choice.avoided(), seed
            seen.update(map(choice.standing, choice.replicas))
    assert seen >= set(Standing) - (set() if pace.tolerance else {Standing.AVOIDED})
