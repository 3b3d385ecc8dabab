from podling.tools.explore.running.pace import Pace


def polls_until_idle(seconds, *, is_busy):
    pace, count = Pace(), 0
    while pace.idle < seconds:
        pace.advance(0, is_progress=False, is_busy=is_busy)
        count += 1
    return count


def test_an_operator_that_waits_for_a_cpu_is_given_far_longer_but_not_forever():
    assert polls_until_idle(3, is_busy=True) > 8 * polls_until_idle(3, is_busy=False)


def test_many_writes_are_a_hot_loop_only_if_they_reach_no_new_object():
    working, looping = Pace(), Pace()
    while looping.elapsed <= 5:
        working.advance(50, is_progress=True, is_busy=True)
        looping.advance(50, is_progress=False, is_busy=True)
    assert (working.is_hot(5), looping.is_hot(5)) == (False, True)


def test_a_change_ends_a_pause_and_only_a_new_object_ends_a_stall():
    pace = Pace(idle=4, stalled=6)
    pace.advance(0, is_progress=False, is_busy=False)
    assert pace == Pace(elapsed=1, idle=5, stalled=7)
    pace.advance(2, is_progress=False, is_busy=True)
    assert pace == Pace(elapsed=2, longest_pause=6, stalled=8, repeats=2, changes=2)
    pace.advance(1, is_progress=True, is_busy=False)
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
