import contextlib
import os
import subprocess
from pathlib import Path

import pytest

from podling.tools.explore.running.cpu_times import CpuTimes
from tests.waiting import eventually


@pytest.mark.release
@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="the kernel has no schedstat")
def test_processes_that_share_a_cpu_wait_for_longer_than_they_run():
    with contextlib.ExitStack() as stack:
        pids = []
        for _ in range(4):
            process = stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"]))
            stack.callback(process.kill)
            os.sched_setaffinity(process.pid, [min(os.sched_getaffinity(0))])
            pids.append(process.pid)
        times = CpuTimes(pids)

        def is_starved():
            ran, waited = times.shares()
            return 0 < 2 * ran < waited <= 1 and waited > 0.5

        eventually(is_starved, 30, lambda: str(times.shares()))


def test_a_process_that_does_not_exist_has_no_shares():
    assert CpuTimes([0]).shares() == (0, 0)
