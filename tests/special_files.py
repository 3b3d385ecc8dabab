"""Paths that are more than a plain file, for tests of whatever writes where a user says."""

import contextlib
import os
import stat
import subprocess

import pytest

from tests.node.kubelet.volumes.mounting import private_directory

KINDS = ("symlink", "dangling symlink", "hard link", "bind mount", "descriptor", "pipe", "device")
every_kind = pytest.mark.parametrize("kind", KINDS)


@contextlib.contextmanager
def special(kind, folder, expected, beginning=b""):
    """Yield such a path. Then check that it is what it was, and that `expected` arrived behind it.

    The old content has that `beginning`. The pipe holds 64 KiB.
    The device is a null device of the test's own.
    """
    with contextlib.ExitStack() as stack:
        if kind in ("bind mount", "device"):
            folder = stack.enter_context(private_directory(folder / "mounted"))
        path = folder / "named"
        behind = folder / "behind"
        behind.write_bytes(beginning + b"# old\n" * 20_000)
        read = behind.read_bytes
        match kind:
            case "symlink":
                path.symlink_to(behind)
            case "dangling symlink":
                behind.unlink()
                path.symlink_to(behind)
            case "hard link":
                path.hardlink_to(behind)
            case "bind mount":
                path.touch()
                subprocess.run(["mount", "--bind", behind, path], check=True)
            case "descriptor":
                opened = stack.enter_context(behind.open("r+b"))
                path.symlink_to(f"/proc/{os.getpid()}/fd/{opened.fileno()}")
                read = opened.read
            case "pipe":
                os.mkfifo(path)
                read = stack.enter_context(open(os.open(path, os.O_NONBLOCK), "rb")).read
            case "device":
                os.mknod(path, stat.S_IFCHR | 0o666, os.stat(os.devnull).st_rdev)
        before = path.lstat()
        yield path
        assert os.path.samestat(path.lstat(), before), f"the {kind} was replaced"
        if kind == "device":
            assert path.stat().st_mode == before.st_mode
        else:
            content = read()
            assert expected in content
            assert not content.endswith(b"# old\n")
