"""Real mounts for tests, on directories that they have created."""

import contextlib
import ctypes
import os
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from podling.node import mount_table
from podling.node.kubelet.volumes import node_mounts


def points(directory: Path) -> list[str]:
    """The mount points at or below `directory`, relative to it, with repeats."""
    found = (Path(mount.point) for mount in mount_table.read())
    return sorted(str(one.relative_to(directory)) for one in found if one.is_relative_to(directory))


@contextlib.contextmanager
def private_directory(directory: Path) -> Iterator[Path]:
    """Yield a private tmpfs, which takes all mounts below it along. Skips without the right."""
    directory.mkdir()
    mount = ["mount", "--make-private", "-t", "tmpfs", "tmpfs", directory]
    if subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("this user may not mount")
    try:
        yield directory
    finally:
        node_mounts.unmount(directory)


def bind(source: Path, target: Path) -> None:
    target.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(source, os.O_PATH)
    try:
        node_mounts.bind(descriptor, target)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def hung(target: Path, *, takes_requests: bool = False) -> Iterator[None]:
    """Mount a FUSE file system that never answers. At the end, whatever waits for it fails.

    If it `takes_requests`, not even SIGKILL ends a process that waits.
    """
    try:
        device = os.open("/dev/fuse", os.O_RDWR)
    except OSError:
        pytest.skip("this machine has no FUSE")
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, device)
        target.mkdir(parents=True, exist_ok=True)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other".encode()
        if ctypes.CDLL(None).mount(b"hung", bytes(target), b"fuse", ctypes.c_ulong(0), options):
            pytest.skip("this user may not mount FUSE")
        if takes_requests:
            # The reply to FUSE_INIT, for version 7.22 of the protocol; see fuse(4).
            unique = os.read(device, 1 << 20)[8:16]
            os.write(device, struct.pack("Ii8s4I2HI", 40, 0, unique, 7, 22, 0, 0, 0, 0, 4096))
            reader = stack.enter_context(
                subprocess.Popen(["dd", "bs=1M", "of=/dev/null", "status=none"], stdin=device)
            )
            stack.callback(reader.kill)
        yield


@contextlib.contextmanager
def unable_to_mount() -> Iterator[None]:
    """Take CAP_SYS_ADMIN from this thread for a while, if it has that; see capset(2)."""
    libc = ctypes.CDLL(None)
    header = (ctypes.c_uint32 * 2)(0x20080522, 0)
    sets = (ctypes.c_uint32 * 6)()
    assert libc.capget(header, sets) == 0
    assert libc.capset(header, type(sets)(sets[0] & ~(1 << 21), *sets[1:])) == 0
    try:
        yield
    finally:
        assert libc.capset(header, sets) == 0


def descriptors(prefix: str) -> int:
    """Count the open files of this process whose paths begin with `prefix`."""
    count = 0
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            count += os.readlink(f"/proc/self/fd/{name}").startswith(prefix)
    return count


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o7777
