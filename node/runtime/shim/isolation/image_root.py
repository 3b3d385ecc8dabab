"""A root file system made of an image: its layers below, what the container writes on top.

    /            overlayfs: the image's layers, and a folder for changes
    /proc /sys   the kernel's, with what a container must not touch covered or read-only
    /dev         in memory: the devices that every program expects, terminals, shared memory
    volumes      bound upon it, their mount points made where the image has none

The paths are those of the OCI runtime specification and of container engines. Everything here runs
in a forked child: it must neither log nor touch the event loop.
"""

import errno
import os
from collections.abc import Sequence
from typing import Final

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import mount_namespace
from podling.node.runtime.shim.isolation.mount_namespace import Way
from podling.node.runtime.shim.protocol import Bind, ImageRoot

DEVICES: Final = ("full", "null", "random", "tty", "urandom", "zero")
LINKS: Final = {
    "fd": "/proc/self/fd",
    "ptmx": "pts/ptmx",
    "stderr": "/proc/self/fd/2",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
}
MASKED: Final = (
    "/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys",
    "/proc/latency_stats", "/proc/sched_debug", "/proc/scsi", "/proc/timer_list",
    "/proc/timer_stats", "/sys/devices/virtual/powercap", "/sys/firmware",
)  # fmt: skip
READ_ONLY: Final = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")

_RESTRICTED = linux.MS_NOSUID | linux.MS_NODEV | linux.MS_NOEXEC


def enter(way: Way, root: ImageRoot, binds: Sequence[Bind], cwd: str) -> None:
    """Give this process a mount namespace with `root` as its root, and `binds` in it.

    Makes the folder `cwd` if the image has none. Raises OSError naming the call.
    """
    mount_namespace.unshare(way)
    sources = [mount_namespace.find(bind.source) for bind in binds]
    merged = _overlay(root)
    _kernel_files(merged, privileged=root.privileged)
    if root.privileged:
        linux.mount("/dev", f"{merged}/dev", flags=linux.MS_BIND | linux.MS_REC)
    else:
        _devices(f"{merged}/dev")
    linux.pivot_root(merged)
    # From here on links are followed as the container itself would follow them.
    for bind, source in zip(binds, sources, strict=True):
        mount_namespace.make(bind.target, is_file=not os.path.isdir(source))
        mount_namespace.bind(source, bind.target, bind.read_only)
    linux.drop_old_root()
    if not root.privileged:
        _guard()
    os.makedirs(cwd, exist_ok=True)


def _overlay(root: ImageRoot) -> str:
    """Where the layers are seen as one."""
    changes = root.changes
    os.makedirs(changes, mode=0o711, exist_ok=True)
    try:
        return _mount_layers(root, changes)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
    # The node's disk is an overlay itself, which cannot take another one's changes.
    linux.mount("tmpfs", changes, "tmpfs", data="mode=711")
    return _mount_layers(root, changes)


def _mount_layers(root: ImageRoot, changes: str) -> str:
    merged, upper, work = (os.path.join(changes, name) for name in ("root", "upper", "work"))
    for folder in (merged, upper, work):
        os.makedirs(folder, exist_ok=True)
    # Names without their folder: all of them have to fit into a page.
    os.chdir(os.path.dirname(root.layers[0]))
    lower = ":".join(os.path.basename(layer) for layer in root.layers)
    # The root has the upper folder's mode and owner.
    status = os.stat(root.layers[0])
    os.chmod(upper, status.st_mode & 0o7777)
    linux.mount("overlay", merged, "overlay",
                data=f"lowerdir={lower},upperdir={upper},workdir={work}")  # fmt: skip
    return merged


def _kernel_files(root: str, *, privileged: bool) -> None:
    for name in ("proc", "sys", "dev"):
        os.makedirs(f"{root}/{name}", exist_ok=True)
    linux.mount("proc", f"{root}/proc", "proc", flags=_RESTRICTED)
    linux.mount("/sys", f"{root}/sys", flags=linux.MS_BIND | linux.MS_REC)
    if not privileged:
        for path in ("/sys/fs/cgroup", "/sys"):
            if os.path.ismount(root + path):
                mount_namespace.set_read_only(root + path)


def _devices(folder: str) -> None:
    linux.mount("tmpfs", folder, "tmpfs", flags=linux.MS_NOSUID, data="mode=755,size=65536k")
    for name in DEVICES:
        mount_namespace.bind(f"/dev/{name}", _new_file(f"{folder}/{name}"), read_only=False)
    for name, target in LINKS.items():
        os.symlink(target, f"{folder}/{name}")
    for name in ("mqueue", "pts", "shm"):
        os.mkdir(f"{folder}/{name}")
    linux.mount("devpts", f"{folder}/pts", "devpts", flags=linux.MS_NOSUID | linux.MS_NOEXEC,
                data="newinstance,ptmxmode=0666,mode=0620,gid=5")  # fmt: skip
    linux.mount("shm", f"{folder}/shm", "tmpfs", flags=_RESTRICTED, data="mode=1777,size=65536k")
    linux.mount("mqueue", f"{folder}/mqueue", "mqueue", flags=_RESTRICTED)


def _guard() -> None:
    """What engines keep from a container (and `procMount: Default` promises)."""
    for path in MASKED:
        if os.path.isdir(path):
            linux.mount("tmpfs", path, "tmpfs", flags=linux.MS_RDONLY, data="size=0k")
        elif os.path.exists(path):
            linux.mount("/dev/null", path, flags=linux.MS_BIND)
    for path in READ_ONLY:
        if os.path.exists(path):
            mount_namespace.bind(path, path, read_only=True)


def _new_file(path: str) -> str:
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o666))
    return path
