"""When members are measured, and what is concluded from their responses."""

from operator import methodcaller
from random import Random

import pytest

from podling.controlplane.raft.messages import Heartbeat, Probe, ProbeResponse, YouAreSlow
from podling.controlplane.replica.pace.survey import Doubt, Subject, Survey
from tests.controlplane.raft.nodes import THREE, leader, member, voters

TICK = 0.25


def follower(configuration=THREE):
    """Member 1, led by member 2."""
    node = member(configuration)
    node.step(Heartbeat(2, 1, 1, 0))
    return node


def verdicts(raft, wait, own_disk=0.0, survey=None, begin=0.0):
    """Run a survey, and return whom it finds slow. `wait` gives a peer's seconds at some time."""
    survey = survey or Survey()
    survey.begin(raft, begin)
    now = begin
    while (sent := survey.tick(raft, now, own_disk)) and isinstance(sent[0], Probe):
        for probe in sent:
            if (seconds := wait(probe.to, now)) is not None:
                response = ProbeResponse(probe.to, 1, raft.term, now, seconds)
                survey.answered(response, now, is_punctual=True)
        now += TICK
    return [each.to for each in sent]


@pytest.mark.parametrize(
    ("times", "expected"), [((0, 1, 2), True), ((0, 1), False), ((0, 4, 8, 12), False)]
)
def test_three_slow_ticks_within_six_seconds_suffice(times, expected):
    doubt = Doubt()
    assert not any(doubt.asks(0.09, now) for now in times)
    assert any(doubt.asks(0.1, now) for now in times) == expected


@pytest.mark.parametrize(
    ("of_leader", "of_other", "own_disk", "expected"),
    [
        (0.3, 0.01, 0.0, [2]),
        (0.09, 0.0, 0.0, []),
        (1.0, 0.3, 0.0, []),
        (1.0, 0.0, 0.3, []),
        (0.3, None, 0.0, []),
        (None, 0.0, 0.0, [2]),
        (0.0, 1.0, 0.0, []),
    ],
)
def test_a_follower_compares_the_leader_with_a_majority(of_leader, of_other, own_disk, expected):
    waits = {2: of_leader, 3: of_other}
    assert verdicts(follower().raft, lambda peer, _: waits[peer], own_disk) == expected


@pytest.mark.parametrize(("quick", "expected"), [({3}, []), ({3, 4}, [2])])
def test_among_five_it_takes_two_quick_peers(quick, expected):
    raft = follower(voters(1, 2, 3, 4, 5)).raft
    assert verdicts(raft, lambda peer, _: 0.0 if peer in quick else 1.0) == expected


@pytest.mark.parametrize("slow_round", [0, 1])
def test_one_slow_round_is_not_enough(slow_round):
    assert not verdicts(follower().raft, lambda peer, now: peer == 2 and now // 2 == slow_round)


@pytest.mark.parametrize(
    ("waits", "expected"), [({2: 0, 3: 1}, [3]), ({2: 1, 3: 1}, []), ({2: 0, 3: None}, [])]
)
def test_a_leader_compares_its_followers(waits, expected):
    assert verdicts(leader().raft, lambda peer, _: waits[peer]) == expected


def test_a_survey_ends_with_its_term():
    node, survey = follower(), Survey()
    survey.begin(node.raft, 0.0)
    node.step(Heartbeat(3, 1, 2, 0))
    assert survey.tick(node.raft, 0.0, 0.0) == []


def test_after_three_slow_leaders_in_a_row_a_follower_keeps_silent_for_a_while():
    node, survey, found = follower(), Survey(), []
    for term, now in enumerate([0, 10, 20, 30, 300, 330], 1):
        node.step(Heartbeat(2, 1, term, 0))
        found.append(verdicts(node.raft, lambda peer, _: peer == 2, survey=survey, begin=now))
    assert found == [[2], [2], [2], [], [], [2]]


def test_the_third_slow_leader_is_told_again_if_it_has_not_handed_over():
    node, survey, found = follower(), Survey(), []
    for term, now in (1, 0), (2, 10), (3, 20), (3, 30):
        node.step(Heartbeat(2, 1, term, 0))
        found.append(verdicts(node.raft, lambda peer, _: peer == 2, survey=survey, begin=now))
    assert found == [[2]] * 4


def test_a_leader_needs_recent_verdicts_of_a_majority():
    raft, doubt = leader().raft, Doubt()
    found = [
        doubt.successors(raft, YouAreSlow(sender, 1, raft.term), now)
        for sender, now in [(2, 0), (2, 1), (3, 8), (2, 9)]
    ]
    assert found == [set(), set(), set(), {2, 3}]


def random_calls(rng, steps):
    """Yield calls of a survey by a member whose role and term change at any moment."""
    rafts = [follower().raft, leader(THREE).raft, member(THREE).raft, leader(voters(1)).raft]
    raft, now = rng.choice(rafts), 0.0
    for _ in range(steps):
        now += rng.choice([TICK, TICK, 3.0])
        if rng.random() < 0.05:
            raft = rng.choice(rafts)
            raft.term += rng.randrange(2)
        if rng.random() < 0.3:
            yield methodcaller("begin", raft, now)
        yield methodcaller("tick", raft, now, rng.choice([0.0, 0.0, 0.3]))
        for peer in rng.sample([2, 3], rng.choice([1, 2, 2, 2])):
            response = ProbeResponse(peer, 1, raft.term, now, rng.choice([0.0, 2.0 * (peer == 2)]))
            yield methodcaller("answered", response, now, is_punctual=True)


def test_no_sequence_of_events_breaks_an_invariant():
    seen = set()
    for seed in range(30):
        survey = Survey()
        for call in random_calls(Random(seed), 100):
            call(survey)
            seen.add(survey.subject)
    assert seen == set(Subject)
