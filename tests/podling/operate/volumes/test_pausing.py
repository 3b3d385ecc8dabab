"""Which processes a pause stops, and what it reports of them."""

import contextlib
import dataclasses
import itertools
import mmap
import os
import signal
import sys
from pathlib import Path

import pytest

from podling.node.runtime.shim import process_table
from podling.operate.volumes import pausing
from tests.podling.operate.volumes import changing_user
from tests.podling.operate.volumes.families import IDLE, running
from tests.waiting import eventually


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


def test_only_files_that_are_mapped_shared_are_reported_also_after_an_ended_process(tmp_path):
    with running(*IDLE) as ended:
        pass
    for name in "shared", "private":
        (tmp_path / name).write_bytes(b"a")
    with (
        (tmp_path / "shared").open("r+b") as shared,
        (tmp_path / "private").open("r+b") as private,
        mmap.mmap(shared.fileno(), 0),
        mmap.mmap(private.fileno(), 0, mmap.MAP_PRIVATE),
    ):
        found = pausing.shared_mappings([ended.pid, os.getpid()])
    assert [each.name for each in tmp_path.iterdir() if each.stat().st_ino in found] == ["shared"]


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
