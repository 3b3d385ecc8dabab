"""A node is dead only if nothing of it runs, and nothing is in doubt."""

import contextlib
import os
import subprocess

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import shim_of
from podling.launcher.dead_nodes import is_dead
from podling.launcher.forking import process_lock
from podling.node.runtime.cgroups.cgroup import CORE
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles, ShimIdentity
from podling.node.runtime.shim.protocol import ProcessRecord

NODE = "node-1"
SHIM = f"test-{os.getpid()}"


@pytest.fixture
def layout(tmp_path):
    layout = Layout.at(tmp_path)
    layout.create()
    return layout


@pytest.fixture
def files(layout):
    files = ProcessFiles(layout.shim_state(NODE))
    files.prepare()
    files.save_identity(ShimIdentity(SHIM, process_table.boot_id(), -1))
    return files


@pytest.mark.parametrize("process", [NODE, shim_of(NODE)])
async def test_both_the_node_process_and_the_shim_must_have_ended(layout, process):
    with os.fdopen(process_lock.hold(layout.lock(process))):
        assert not await is_dead(layout, NODE)
    assert await is_dead(layout, NODE)


@contextlib.contextmanager
def running(environment):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    command = ["sh", "-c", "echo; read line"]
    with subprocess.Popen(command, env=environment, start_new_session=True, **pipes) as process:
        process.stdout.readline()
        yield process


@pytest.mark.parametrize("sign", ["marker", "record"])
async def test_a_container_that_outlives_both_keeps_its_node_alive(layout, files, sign):
    environment = {MARKER: f"{SHIM}/a"} if sign == "marker" else {}
    with running(environment) as container:
        if sign == "record":
            ticks = process_table.stat(container.pid).start_ticks
            files.save(ProcessRecord("a", container.pid, ticks, process_table.boot_id(), 1))
        assert not await is_dead(layout, NODE)
    assert await is_dead(layout, NODE)


@pytest.mark.parametrize(
    ("processes", "dead"), [(f"{os.getpid()}\n", False), ("", True)], ids=["used", "empty"]
)
async def test_the_cgroup_must_be_empty(layout, files, tmp_path, processes, dead):
    (tmp_path / "cgroup/pod").mkdir(parents=True)
    (tmp_path / "cgroup/pod/cgroup.procs").write_text(processes)
    files.save_cgroup({CORE: str(tmp_path / "cgroup")})
    assert await is_dead(layout, NODE) == dead


@pytest.mark.parametrize("name", ["shim.json", "cgroup.json", "processes/a.json"])
async def test_damaged_state_proves_nothing(layout, files, name):
    (layout.shim_state(NODE) / name).write_text("[]")
    assert not await is_dead(layout, NODE)
