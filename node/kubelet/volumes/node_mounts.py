"""Mounts that the kubelet makes on its node, and the removal of directories that may hold some."""

import contextlib
import ctypes
import logging
import os
import re
import tempfile
import threading
from pathlib import Path

from podling.aiokit.file_trees import remove_tree

log = logging.getLogger(__name__)

MS_NOSUID, MS_NODEV, MS_BIND, MS_REC, MS_PRIVATE = 2, 4, 1 << 12, 1 << 14, 1 << 18
MNT_DETACH, UMOUNT_NOFOLLOW = 2, 8
SHARED_MEMORY = "/dev/shm"
MEMORY = "memory"
"""The name of the symlink in a pod's directory to its directory in SHARED_MEMORY, if it has one."""
SECRETS = "secrets"
"""The name of the tmpfs in the kubelet's directory that has a subdirectory for each pod. Upstream
mounts one per volume, but every mount of the node is copied at each container start.
"""

_mounting = threading.Lock()
_libc = ctypes.CDLL(None, use_errno=True)


def make_in_memory(path: Path, size: int, pod_directory: Path) -> None:
    """Make `path` an empty directory in memory: a tmpfs of `size` bytes (0: the kernel's default).

    Without the right to mount, it becomes a symlink into /dev/shm, whose size only eviction limits.
    Raises OSError.
    """
    if path.is_symlink():  # from before the machine was restarted
        path.unlink()
    path.mkdir(parents=True, exist_ok=True)
    try:
        _mount("tmpfs", path, MS_NOSUID | MS_NODEV, f"size={size}" if size else "")
    except PermissionError:
        shared = pod_directory / MEMORY
        if not _is_own(shared):
            shared.unlink(missing_ok=True)
            shared.symlink_to(tempfile.mkdtemp(prefix="podling-", dir=SHARED_MEMORY))
        (shared / path.name).mkdir(exist_ok=True)
        path.rmdir()
        path.symlink_to(shared.readlink() / path.name)


def is_in_memory(path: Path, pod_directory: Path) -> bool:
    """Whether the in-memory directory that `make_in_memory` created still exists."""
    return path.is_mount() or (
        path.is_symlink() and path.exists() and _is_own(pod_directory / MEMORY)
    )


def secrets_directory(pod_directory: Path) -> Path | None:
    """Return the pod's directory on the secrets tmpfs, or None if this user may not mount."""
    directory = _secrets_of(pod_directory)
    with _mounting:
        if not os.path.ismount(directory.parent):
            directory.parent.mkdir(exist_ok=True)
            try:
                _mount("tmpfs", directory.parent, MS_NOSUID | MS_NODEV, "mode=750")
            except PermissionError:
                return None
    return directory


def bind(descriptor: int, target: Path) -> None:
    """Bind-mount the file or directory behind an open descriptor at `target`. Raises OSError."""
    _mount(f"/proc/self/fd/{descriptor}", target, MS_BIND)


def unmount(target: Path) -> None:
    """Unmount `target` and all mounts below it, even if they are in use. Raises OSError.

    They are made private first, so that the mounts from which they were bound stay in place.
    """
    # Unmounting what lies below it must not propagate to where that came from.
    _mount("", target, MS_PRIVATE | MS_REC)
    _check(_libc.umount2(bytes(target), MNT_DETACH | UMOUNT_NOFOLLOW), target)


def release(pod_directory: Path) -> bool:
    """Free the mounts and memory of a pod's volumes, and return whether no mount is left."""
    shared = pod_directory / MEMORY
    if _is_own(shared):
        remove_tree(shared.readlink())
    remove_tree(_secrets_of(pod_directory))
    return _unmount_below(pod_directory)


def release_node(root: Path) -> bool:
    """Like `release`, for all pods of the stopped kubelet whose directory is `root`."""
    if not all(map(release, root.glob("pods/*"))):
        return False
    if os.path.ismount(root / SECRETS):
        with contextlib.suppress(OSError):
            unmount(root / SECRETS)
    return not os.path.ismount(root / SECRETS)


def _secrets_of(pod_directory: Path) -> Path:
    return pod_directory.parent.parent / SECRETS / pod_directory.name


def _unmount_below(directory: Path) -> bool:
    try:
        while found := _mounts_below(directory.resolve()):
            unmount(min(found))
    except OSError as error:
        log.error("cannot unmount a volume: %s", error)
        return False
    return True


def _is_own(link: Path) -> bool:
    """Return whether a link's target belongs to this user; anybody can take a name in /dev/shm."""
    try:
        return link.readlink().lstat().st_uid == os.geteuid()
    except OSError:
        return False


def _mounts_below(directory: Path) -> list[Path]:
    prefix = bytes(directory) + b"/"
    escaped = (line.split()[4] for line in Path("/proc/self/mountinfo").read_bytes().splitlines())
    points = (re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), one) for one in escaped)
    return [Path(os.fsdecode(point)) for point in points if point.startswith(prefix)]


def _mount(source: str, target: Path, flags: int, options: str = "") -> None:
    """Call mount(2) with type tmpfs, which the kernel ignores for binds and propagation changes."""
    arguments = source.encode(), bytes(target), b"tmpfs", ctypes.c_ulong(flags), options.encode()
    _check(_libc.mount(*arguments), target)


def _check(result: int, path: Path) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), str(path))
