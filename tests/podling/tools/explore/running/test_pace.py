import pytest

from podling.tools.explore.running.pace import Pace, Rest, Work


def polls_until_idle(seconds, *, is_busy):
    pace, count = Pace(), 0
    while pace.idle < seconds:
        pace.advance(0, is_progress=False, work=Work(is_busy))
        count += 1
    return count


def test_an_operator_that_waits_for_a_cpu_is_given_far_longer_but_not_forever():
    assert polls_until_idle(3, is_busy=True) > 8 * polls_until_idle(3, is_busy=False)


def test_many_writes_are_a_hot_loop_only_if_they_reach_no_new_object():
    working, looping = Pace(), Pace()
    while looping.elapsed <= 5:
        working.advance(50, is_progress=True, work=Work(True))
        looping.advance(50, is_progress=False, work=Work(True))
    assert (working.is_hot(5), looping.is_hot(5)) == (False, True)


def test_a_change_ends_a_pause_and_only_a_new_object_ends_a_stall():
    pace = Pace(idle=4, stalled=6)
    pace.advance(0, is_progress=False, work=Work())
    assert pace == Pace(elapsed=1, idle=5, stalled=7)
    pace.advance(2, is_progress=False, work=Work(True))
    assert pace == Pace(elapsed=2, longest_pause=6, stalled=8, repeats=2, changes=2)
    pace.advance(1, is_progress=True, work=Work())
    assert pace == Pace(elapsed=2.2, longest_pause=6, changes=3)


def test_beginning_again_keeps_the_longest_pause():
    pace = Pace(idle=1, longest_pause=2, stalled=3, repeats=4)
    pace.reset_idle()
    assert pace == Pace(longest_pause=2)


def test_a_hot_loop_needs_enough_writes_enough_time_and_no_pause():
    assert Pace(repeats=100, stalled=5).is_hot(5)
    assert not Pace(repeats=99, stalled=5).is_hot(5)
    assert not Pace(repeats=100, stalled=4).is_hot(5)
    assert not Pace(repeats=100, stalled=5, idle=1).is_hot(5)


@pytest.mark.parametrize(
    ("work", "quiet", "spun"),
    [
        (Work(), 2, 0),
        (Work(waited=0.75), 1.25, 0),
        (Work(ran=0.25, waited=0.25), 1.5, 0),
        (Work(ran=0.75, waited=0.75), 1, 0),
        (Work(is_busy=True, ran=1), 1, 0.1),
        (Work(is_busy=True, ran=0.01), 1, 0),
        (Work(requests={"old"}, ran=0.5), 2, 0),
        (Work(requests={"old"}, waited=0.5), 1.5, 0),
        (Work(requests={"old"}, is_busy=True), 1.1, 0),
        (Work(requests={"old", "new"}), 0, 0),
    ],
)
def test_only_time_without_new_work_counts_as_rest(work, quiet, spun):
    rest = Rest(quiet=1, longest=1, requests={"old"})
    rest.advance(1, work)
    assert rest == Rest(quiet, max(1, quiet), spun, 1, {"old", *work.requests})


def test_after_a_change_or_a_restart_every_request_is_new_again():
    pace = Pace(idle=2, rest=Rest(longest=2, requests={"old"}))
    pace.advance(1, is_progress=False, work=Work(requests={"early"}))
    assert (pace.rest, pace.longest_rest) == (Rest(), 3)
    pace.advance(0, is_progress=False, work=Work(requests={"old"}))
    assert pace.rest.requests == {"old"}
    pace.reset_idle()
    assert pace.rest == Rest()
