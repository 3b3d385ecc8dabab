"""What counts toward a memory limit that no cgroup enforces."""

import os
import signal
import subprocess
import sys

import pytest

from podling.node.runtime.cri.memory_watch import anonymous_memory
from podling.node.runtime.shim import process_table
from tests.waiting import eventually

pytestmark = pytest.mark.also_as_root

SIZE = 32 << 20
HOLD = f"held = b'x' * {SIZE}\n"
FILL = f"\nfor at in range(0, {SIZE}, 4096): pages[at] = 1\n"
CASES = {
    "private": (HOLD, 1, 1),
    "inherited": (HOLD + "if os.fork(): os.wait()\nown = mmap.mmap(-1, 1 << 24)", 2, 1),
    "of a child": ("if os.fork(): os.wait()\n" + HOLD, 2, 1),
    "of equal workers": (
        f"out, into = os.pipe(); child = os.fork()\n{HOLD}"
        "os.read(out, 1) if child else (os.write(into, b'!'), signal.pause())",
        2,
        2,
    ),
    "shared": (f"pages = mmap.mmap(-1, {SIZE})" + FILL, 1, 0),
    "of a file": (
        f"file = open('file', 'w+'); file.truncate({SIZE}); pages = mmap.mmap(file.fileno(), 0)"
        + FILL,
        1,
        0,
    ),
    "freed lazily": (
        f"pages = mmap.mmap(-1, {SIZE}, mmap.MAP_PRIVATE)" + FILL + "pages.madvise(8)",
        1,
        0,
    ),
    "during a vfork": (
        HOLD + "os.mkfifo('pipe'); print()\n"
        "os.posix_spawn('/bin/true', ['true'], {}, "
        "file_actions=[(os.POSIX_SPAWN_OPEN, 0, 'pipe', os.O_RDONLY, 0)])",
        2,
        1,
    ),
}


@pytest.mark.parametrize(("code", "processes", "times"), CASES.values(), ids=CASES)
def test_only_anonymous_memory_counts_and_only_once(tmp_path, code, processes, times):
    command = [sys.executable, "-ISuc", f"import mmap, os, signal\n{code}\nprint(); signal.pause()"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=tmp_path, process_group=0) as main:

        def pids():
            return [main.pid, *process_table.descendants(main.pid)]

        try:
            assert main.stdout.readline()
            eventually(lambda: len(pids()) == processes, 60, pids)
            eventually(lambda: anonymous_memory(pids()) // SIZE >= times, 60, pids)
            assert anonymous_memory(pids()) // SIZE == times
        finally:
            os.killpg(main.pid, signal.SIGKILL)
    assert anonymous_memory([main.pid]) == 0
