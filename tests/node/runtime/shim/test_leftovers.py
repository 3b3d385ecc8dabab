"""Only what a dead shim has left is killed, whatever the state directory has been through."""

import os
import subprocess
from dataclasses import replace

import pytest

from podling.node.runtime.shim import leftovers, process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles
from podling.node.runtime.shim.protocol import ProcessRecord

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
