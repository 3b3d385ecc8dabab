"""Only what a dead shim has left is killed, whatever the state directory has been through."""

import contextlib
import os
import signal
import subprocess
from dataclasses import replace

import pytest

from podling.node.runtime.shim import leftovers, process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles
from podling.node.runtime.shim.protocol import ProcessRecord
from tests.node.runtime.launched import alive

SHIM = f"leftovers-{os.getpid()}"
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}


def test_the_copy_of_a_living_shims_state_costs_it_no_container(tmp_path):
    command = ["sh", "-c", "echo; read line"]
    with (
        subprocess.Popen(command, **PIPES) as shim,
        subprocess.Popen(command, env={MARKER: f"{SHIM}/a"}, **PIPES) as container,
    ):
        assert shim.stdout.readline() and container.stdout.readline()
        ticks = process_table.stat(shim.pid).start_ticks
        identity = replace(leftovers.own_identity(SHIM), pid=shim.pid, start_ticks=ticks)
        ProcessFiles(tmp_path).save_identity(identity)
        assert leftovers.kill_leftovers(tmp_path) == 0
        shim.communicate()
        assert leftovers.kill_leftovers(tmp_path) == 1


def test_the_identity_of_an_earlier_release_is_read(tmp_path):
    (tmp_path / "shim.json").write_text('{"version": 1, "marker": "m", "boot_id": "b", "forks": 1}')
    assert ProcessFiles(tmp_path).load_identity().pid_namespace == ""


@pytest.mark.parametrize("is_same", [True, False])
def test_a_session_counts_only_in_the_shims_pid_namespace(is_same):
    identity = leftovers.own_identity(SHIM)
    identity = identity if is_same else replace(identity, pid_namespace="pid:[1]")
    command = ["sh", "-c", "exec 3<&0; cat <&3 & echo $!"]
    with subprocess.Popen(command, start_new_session=True, **PIPES) as first:
        orphan, ticks = int(first.stdout.readline()), process_table.stat(first.pid).start_ticks
        first.wait()
        record = ProcessRecord("a", first.pid, ticks, identity.boot_id, 1)
        assert [each.pid for each in leftovers.find(identity, [record])] == [orphan] * is_same


@pytest.fixture
def spawn():
    """Starts a shell with a session and a child, and returns its record and the child's PID."""

    def spawn(name, marker=""):
        command = ["sh", "-c", "exec 3<&0; sh -c 'echo $$; read line' <&3 & read line"]
        first = subprocess.Popen(command, env={MARKER: marker}, start_new_session=True, **PIPES)
        child = int(stack.enter_context(first).stdout.readline())
        ticks = process_table.stat(first.pid).start_ticks
        return ProcessRecord(name, first.pid, ticks, process_table.boot_id(), 1), child

    with contextlib.ExitStack() as stack:
        yield spawn


def test_a_session_counts_only_if_its_leader_is_the_recorded_process(spawn):
    identity = leftovers.own_identity(SHIM)
    record, child = spawn("a")

    def found(identity, record):
        return {each.pid for each in leftovers.find(identity, [record])}

    assert found(identity, record) == {record.pid, child}
    assert not found(identity, replace(record, start_ticks=record.start_ticks - 1))
    assert not found(identity, replace(record, boot_id="earlier"))
    assert not found(replace(identity, boot_id="earlier"), record)

    os.kill(record.pid, signal.SIGKILL)
    os.waitid(os.P_PID, record.pid, os.WEXITED | os.WNOWAIT)
    assert found(identity, record) == {child}
    assert not found(replace(identity, forks=-1), record), "the PID may have been reused"


def test_a_dead_shim_costs_its_running_containers_all_processes_and_others_none(tmp_path, spawn):
    running, ended = spawn("running"), spawn("ended")
    marked, foreign = spawn("", f"{SHIM}/lost"), spawn("", f"{SHIM}0/lost")
    files = ProcessFiles(tmp_path)
    files.prepare()
    files.save(running[0])
    files.save(replace(ended[0], finished_at=2))
    assert leftovers.kill_leftovers(tmp_path) == 0, "no shim has ever run here"
    files.save_identity(leftovers.own_identity(SHIM))
    assert leftovers.kill_leftovers(tmp_path) == 4
    for (record, child), survives in ((running, 0), (marked, 0), (ended, 1), (foreign, 1)):
        assert alive(record.pid) == alive(child) == survives


def test_a_containers_processes_are_found_by_its_record_or_its_marker(tmp_path, spawn):
    (record, child), (marked, its_child) = spawn("a"), spawn("b", f"{SHIM}/b")
    other, _ = spawn("c", "another-shim/b")
    assert leftovers.container_pids(tmp_path) == []
    files = ProcessFiles(tmp_path)
    files.prepare()
    files.save_identity(leftovers.own_identity(SHIM))
    files.save(record)
    files.save(replace(other, boot_id="earlier"))
    assert leftovers.container_pids(tmp_path, ["a"]) == [record.pid, child]
    assert sorted(leftovers.container_pids(tmp_path, ["b"])) == sorted([marked.pid, its_child])
    assert set(leftovers.container_pids(tmp_path)) == {record.pid, child, marked.pid, its_child}


def test_a_pid_that_another_process_has_taken_is_not_killed(spawn):
    record, _ = spawn("a")
    earlier = replace(process_table.stat(record.pid), start_ticks=record.start_ticks - 1)
    assert process_table.kill_all([earlier]) == []
    assert alive(record.pid)
