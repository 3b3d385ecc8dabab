"""Which processes a pause stops, and that they resume."""

import contextlib
import dataclasses
import itertools
import os
import signal
import sys
from pathlib import Path

import pytest

from podling.node.runtime.shim import process_table
from podling.operate.volumes.capture import pausing
from tests.podling.operate.volumes import changing_user
from tests.podling.operate.volumes.families import IDLE, running
from tests.waiting import eventually

PAUSING = """
import sys
from podling.operate.volumes.capture import pausing
from podling.node.runtime.shim import process_table
with pausing.paused(lambda: [process_table.stat(int(sys.argv[1]))], lambda: None):
    print(flush=True)
    input()
"""


def is_stopped(process):
    return process_table.stat(process.pid).state == "T"


def test_a_process_that_appears_while_the_others_stop_is_paused_with_them():
    def find():
        return [process_table.stat(it.pid) for it in (first, second)[: 1 + is_stopped(first)]]

    with running(*IDLE) as first, running(*IDLE) as second:
        with pausing.paused(find, lambda: None) as pids:
            assert pids == {first.pid, second.pid} and is_stopped(first) and is_stopped(second)
        eventually(lambda: not any(map(is_stopped, (first, second))), 10, lambda: "SIGCONT")


def test_a_pause_that_is_out_of_time_resumes_its_processes_and_does_not_begin():
    def check_time():
        raise TimeoutError

    with running(*IDLE) as writer:
        with (
            pytest.raises(TimeoutError),
            pausing.paused(lambda: [process_table.stat(writer.pid)], check_time),
        ):
            pass
        eventually(lambda: not is_stopped(writer), 10, lambda: "SIGCONT")


def test_a_process_that_has_the_id_of_an_ended_one_is_not_stopped():
    polls = itertools.count()

    def check_time():
        if next(polls) > 50:
            raise TimeoutError

    with running(*IDLE) as stranger:
        ended = dataclasses.replace(process_table.stat(stranger.pid), start_ticks=1)
        with contextlib.suppress(TimeoutError), pausing.paused(lambda: [ended], check_time):
            assert not is_stopped(stranger)


@pytest.mark.ci_root
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can map any IDs")
@pytest.mark.parametrize("ending", ["resumed", "late", "killed"])
def test_a_process_that_changes_its_user_while_it_is_being_stopped_resumes(ending):
    with running(sys.executable, "-m", changing_user.__name__, ending) as pauser:
        Path(f"/proc/{pauser.pid}/uid_map").write_text("0 200000 100\n")
        os.write(pauser.stdin.fileno(), b"\n")
        child = int(pauser.stdout.readline())
        try:
            assert pauser.wait(30) == (-signal.SIGKILL if ending == "killed" else 0)
            assert "\nUid:\t200033" in Path(f"/proc/{child}/status").read_text()
            eventually(lambda: process_table.stat(child).state == "S", 5, lambda: "SIGCONT")
        finally:
            os.kill(child, signal.SIGKILL)


@pytest.mark.ci
def test_processes_resume_if_the_one_that_paused_them_is_killed():
    with running(*IDLE) as writer:
        with running(sys.executable, "-c", PAUSING, str(writer.pid)):
            assert is_stopped(writer)
        eventually(lambda: not is_stopped(writer), 10, lambda: "SIGCONT")


def test_a_process_that_somebody_else_has_stopped_stays_so():
    with running(*IDLE) as writer:
        writer.send_signal(signal.SIGSTOP)
        os.waitpid(writer.pid, os.WUNTRACED)
        with pausing.paused(lambda: [process_table.stat(writer.pid)], lambda: None):
            pass
        assert is_stopped(writer)
