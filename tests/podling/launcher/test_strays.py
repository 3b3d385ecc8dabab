"""The processes of a cluster whose files were removed are found and ended, and no others."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.launcher import strays
from podling.launcher.forking import process_lock


@contextlib.contextmanager
def process(layout, name, title, directory):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with os.fdopen(process_lock.take(layout.lock(name))) as lock:
        options = {"executable": "sh", "cwd": directory, "pass_fds": [lock.fileno()]}
        child = subprocess.Popen([title, "-c", "echo; read line"], **options, **pipes)
    with child:
        child.stdout.readline()
        yield child


def test_up_refuses_to_run_beside_them_and_down_ends_them(stand_ins, tmp_path):
    layout = stand_ins.layout
    with (
        process(layout, "node-1", f"podling: node-1 ({layout.root})", layout.root) as stray,
        process(layout, "node-2", "podling: node-2 (elsewhere)", tmp_path) as foreign,
        process(layout, "node-3", "an editor", layout.root) as users,
    ):
        assert not strays.find(layout)
        shutil.rmtree(layout.root)
        with pytest.raises(LauncherError, match=rf"and node-1 \(pid {stray.pid}\) still run"):
            stand_ins.launcher.up(ClusterSpec(), 60)
        stray.send_signal(signal.SIGSTOP)
        assert stand_ins.launcher.down(purge=True)
        assert stray.wait(30) == -signal.SIGTERM
        assert foreign.poll() is users.poll() is None
    assert not layout.root.exists()
