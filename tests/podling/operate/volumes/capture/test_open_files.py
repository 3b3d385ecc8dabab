"""Which of a process's files it could change without an event."""

import contextlib
import mmap
import os

from podling.operate.volumes.capture import open_files
from tests.podling.operate.volumes.families import IDLE, running


def test_files_are_told_apart_by_how_they_are_open_also_after_an_ended_process(tmp_path):
    def names(inodes):
        return {each.name for each in tmp_path.iterdir() if each.stat().st_ino in inodes}

    with running(*IDLE) as ended:
        pass
    with contextlib.ExitStack() as stack:
        files = {}
        for name in ("shared", "private", "viewed", "read", "log"):
            (tmp_path / name).write_bytes(b"a")
            mode = {"read": "rb", "log": "ab"}.get(name, "r+b")
            files[name] = stack.enter_context((tmp_path / name).open(mode)).fileno()
        stack.enter_context(mmap.mmap(files["shared"], 0))
        stack.enter_context(mmap.mmap(files["private"], 0, mmap.MAP_PRIVATE))
        stack.enter_context(mmap.mmap(files["viewed"], 0, prot=mmap.PROT_READ))
        found = open_files.find([ended.pid, os.getpid()])
    assert names(found.mapped) == {"shared"}
    assert names(found.overwritable) == {"shared", "private", "viewed"}
    assert names(found.writable - found.overwritable) == {"log"}
    assert found.is_complete
