"""A Job's delay doubles with each failure since its last success, whatever the clock does."""

from podling.controlplane.controllers.batch.job_backoff import Streak, remaining
from podling.controlplane.controllers.batch.job_tally import Tally
from tests.controlplane.controllers.objects import pod


def including(streak, now=100, **ends):
    """A pod whose name begins with `s` has succeeded. All have been counted."""
    pods = [
        pod(uid=uid, phase="Succeeded" if uid[0] == "s" else "Failed", created=time)
        for uid, time in ends.items()
    ]
    return streak.including(Tally({"spec": {}}, pods), now)


def test_the_delay_doubles_up_to_ten_minutes():
    delays = [remaining(failures, 100, 100, 10) for failures in (0, 1, 2, 3, 6, 7, 5000)]
    assert delays == [0, 10, 20, 40, 320, 600, 600]


def test_a_time_over_a_minute_ahead_is_from_before_the_clock_was_set_back():
    assert [remaining(1, last, 100, 10) for last in (80, 91, 160, 161)] == [0, 1, 70, 0]
    assert [Streak({"a": 95, "b": last}).wait(100, 10) for last in (160, 161)] == [80, 15]
    assert Streak({"a": 161}).wait(100, 10) == 0
    assert [including(Streak(), s=end).succeeded for end in (160, 161)] == [160, 0]
    assert including(Streak(succeeded=161)) == Streak()


def test_only_failures_after_the_last_success_count_and_keep_their_first_time():
    streak = including(Streak(), s1=10, s2=20, f1=15, f2=20, f3=21)
    assert streak == Streak({"f3": 21}, 20)
    assert including(streak, f1=15, f3=50, f4=30) == Streak({"f3": 21, "f4": 30}, 20)


def test_of_very_many_failures_the_latest_are_remembered():
    streak = including(Streak(), **{f"f{age:02}": 100 - age for age in range(50)})
    assert sorted(streak.failures.values()) == list(range(80, 101))
    assert streak.wait(100, 0.001) == 600
