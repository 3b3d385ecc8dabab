import os
import subprocess
import sys
import threading

import pytest

from tests.waiting import PatientDeadline, cpu_share, until, wait_for


@pytest.mark.parametrize(("share", "has_passed"), [(1.0, True), (0.0, False)])
def test_time_without_a_cpu_does_not_count(share, has_passed):
    deadline = PatientDeadline(0.001, lambda: share)
    threading.Event().wait(0.002)
    assert (deadline.remaining == 0) == has_passed


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux counts the runnable processes")
def test_processes_that_outnumber_the_cpus_get_a_share_of_one():
    stop_with_input = "import select\nwhile not select.select([0], [], [], 0)[0]: pass"
    command = [sys.executable, "-ISc", stop_with_input]
    busy = [subprocess.Popen(command, stdin=subprocess.PIPE) for _ in range(os.cpu_count())]
    try:
        assert wait_for(lambda: cpu_share() < 1, 30, lambda: "a busy machine")
    finally:
        for process in busy:
            process.communicate()


async def test_a_condition_that_never_holds_fails_with_the_state():
    with pytest.raises(AssertionError, match=r"not within 0\.01 s: a miracle\nnone so far"):
        await until(bool, "a miracle", lambda: "none so far", 0.01)
