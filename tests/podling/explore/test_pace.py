from podling.explore.pace import Pace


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
