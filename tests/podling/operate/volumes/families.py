"""Processes outside a cluster as the writers of a capture."""

import contextlib
import subprocess
import time

from podling.node.runtime.shim import process_table
from podling.operate.volumes import pausing, unpacking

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
        self._pids = pids
        self.pauses = []

    def are_running(self):
        return bool(self._pids)

    @contextlib.contextmanager
    def paused(self, check_time):
        began = time.clock_gettime(time.CLOCK_MONOTONIC)
        try:
            with pausing.paused(self._find, check_time) as pids:
                yield pausing.shared_mappings(pids)
        finally:
            self.pauses.append(time.clock_gettime(time.CLOCK_MONOTONIC) - began)

    def _find(self):
        pids = [each for pid in self._pids for each in (pid, *process_table.descendants(pid))]
        return list(filter(None, map(process_table.stat, pids)))


def restored(capture, folder):
    """Make `folder` from the volume `v` of a capture."""
    stream = capture.records("v")
    next(stream)
    assert unpacking.unpack(stream, folder)
    return folder
