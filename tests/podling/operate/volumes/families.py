"""Processes outside a cluster as the writers of a capture."""

import contextlib
import subprocess
import time

from podling.node.runtime.shim import process_table
from podling.operate.volumes.capture import pausing

IDLE = "sh", "-c", "echo; read line"


@contextlib.contextmanager
def running(*command, **options):
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, **options) as process:
        try:
            process.stdout.readline()
            yield process
        finally:
            process.kill()


class Family:
    """Some processes with their descendants. It notes how long each pause has lasted."""

    def __init__(self, *pids):
        self.pids, self.used, self.pauses = pids, set(), []

    def processes(self):
        return [each for pid in self.pids for each in (pid, *process_table.descendants(pid))]

    @contextlib.contextmanager
    def paused(self, limit, check_time):
        began = time.clock_gettime(time.CLOCK_MONOTONIC)
        try:
            check_time()
            with pausing.paused(self._find, check_time) as pids:
                yield pids
        finally:
            self.pauses.append(time.clock_gettime(time.CLOCK_MONOTONIC) - began)

    def _find(self):
        return list(filter(None, map(process_table.stat, self.processes())))
