"""Starts and ends the process that sends a machine's alerts (`podling.operate.alerts`).

A replica asks for it, but it is the fork server's child. So it has the machine's network, and
outlives the replicas, whose end it must report. Faults and `podling status` do not know it.
"""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator

from podling.cluster.layout import Layout
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.launcher.forking import process_lock

PROGRAM = "podling.cli.alerts"
NAME = "alerts"
END_SECONDS = 5.0


def start(layout: Layout) -> None:
    """Start the process, unless it runs or is `silenced`. Raises OSError."""
    with contextlib.suppress(process_lock.AlreadyRunning), _taken(layout) as lock:
        command = [sys.executable, "-I", "-m", PROGRAM, str(layout.root)]
        process_lock.reserve(lock)
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, pass_fds=[lock])
        process.returncode = 0  # The fork server reaps all its children itself.
        process_lock.name_holder(lock, process_lock.Holder(process.pid, None))


def is_running(layout: Layout) -> bool:
    return process_lock.holder(layout.busy(NAME)) is not None


@contextlib.contextmanager
def silenced(layout: Layout) -> Iterator[None]:
    """Stop the alert process and keep it stopped during the block, so a planned outage is not
    reported.
    """
    with contextlib.ExitStack() as stack:
        if layout.busy(NAME).exists():
            with contextlib.suppress(OSError, WaitTimeout, process_lock.AlreadyRunning):
                process_lock.send(layout.busy(NAME), signal.SIGKILL)
                Deadline(END_SECONDS).wait_for(lambda: not is_running(layout), lambda: NAME)
                stack.enter_context(_taken(layout))
        yield


@contextlib.contextmanager
def _taken(layout: Layout) -> Iterator[int]:
    lock = process_lock.take(layout.busy(NAME))
    try:
        yield lock
    finally:
        os.close(lock)
