"""When a process that has ended is started again."""

import signal

import pytest

from podling.launcher.forking.restarts import Restarts


def delay_after(restarts, exit_code, *, ran, now=0.0):
    restarts.started("p", now)
    restarts.ended("p", exit_code, now + ran)
    return restarts.timeout(now + ran)


@pytest.mark.parametrize("exit_code", [0, -signal.SIGKILL, -signal.SIGTERM])
def test_what_was_stopped_on_purpose_stays_down(exit_code):
    assert delay_after(Restarts(), exit_code, ran=1) is None


@pytest.mark.parametrize("exit_code", [1, -signal.SIGSEGV, -signal.SIGABRT])
def test_crashes_in_a_row_back_off_up_to_a_limit(exit_code):
    restarts = Restarts()
    delays = [delay_after(restarts, exit_code, ran=1) for _ in range(9)]
    assert delays == [0.5, 1, 2, 4, 8, 16, 30, 30, 30]
    assert delay_after(restarts, exit_code, ran=60) == 0.5


def test_a_start_by_somebody_else_cancels_the_restart():
    restarts = Restarts()
    delay_after(restarts, 1, ran=1)
    assert (restarts.due(1.4), restarts.due(1.5)) == ([], ["p"])
    restarts.started("p", 1.2)
    assert restarts.due(100) == []
