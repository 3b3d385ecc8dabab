"""A container's /proc, /sys and /dev, as in the OCI runtime specification.

Runs in a forked child with a mount namespace of its own. Raises OSError.
"""

import contextlib
import errno
import os
import stat
from collections.abc import Iterator
from typing import Final

from podling.node.runtime.cgroups.cgroup import CORE, Cgroup
from podling.node.runtime.shim import linux, resources
from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.isolation.overlays import make_mount_point
from podling.node.runtime.shim.isolation.sandboxes import Sandbox
from podling.node.runtime.shim.protocol import ProcessSpec

DEVICES: Final = ("full", "null", "random", "tty", "urandom", "zero")
LINKS: Final = {
    "fd": "/proc/self/fd",
    "ptmx": "pts/ptmx",
    "stderr": "/proc/self/fd/2",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
}
MOUNTS: Final = ("mqueue", "pts", "shm")


def mount(root: str, spec: ProcessSpec, sandbox: Sandbox) -> None:
    """Mount /proc, /sys and /dev below `root`, while the node's own are still visible."""
    for path in mount_plan.KERNEL:
        if os.path.islink(root + path):
            raise OSError(errno.ENOTDIR, "must not be a symbolic link in an image", path)
        os.makedirs(root + path, exist_ok=True)
    _mount_proc(f"{root}/proc")
    _mount_sys(f"{root}/sys", spec, sandbox)
    _mount_dev(f"{root}/dev", spec)
    _mount_ipc(f"{root}/dev", sandbox)
    if spec.root.privileged and not sandbox.rootless and not sandbox.spec.mapped_ids:
        for path, status in _node_devices():
            if not os.path.lexists(root + path):
                os.makedirs(os.path.dirname(root + path), exist_ok=True)
                os.mknod(root + path, status.st_mode, status.st_rdev)


def disks() -> list[str]:
    """The node's block devices: reading one reveals every file of the node."""
    return [path for path, status in _node_devices() if stat.S_ISBLK(status.st_mode)]


def _mount_proc(target: str) -> None:
    if os.getppid():
        # The shim is visible: the node's PID namespace, whose proc a user namespace may not mount.
        linux.bind("/proc", target)
    else:
        linux.mount("proc", target, "proc", linux.MS_RESTRICTED)


def _mount_sys(target: str, spec: ProcessSpec, sandbox: Sandbox) -> None:
    if "net" in sandbox.namespaces:
        # A sysfs lists the interfaces of the network namespace that mounted it.
        linux.mount("sysfs", target, "sysfs", linux.MS_RESTRICTED)
    else:
        linux.bind("/sys", target)
    if resources.has_cgroup_namespace(spec):
        # Programs find their cgroup in mountinfo. In a user namespace the node's stay, covered.
        with contextlib.suppress(OSError):
            linux.detach(f"{target}/fs/cgroup")
        _mount_cgroup(f"{target}/fs/cgroup", Cgroup(spec.resources.cgroup))
    elif "net" in sandbox.namespaces:
        linux.bind("/sys/fs/cgroup", f"{target}/fs/cgroup")
    if not spec.root.privileged:
        linux.set_read_only(os.open(target, os.O_PATH), recursive=True)


def _mount_cgroup(target: str, cgroup: Cgroup) -> None:
    """Mount the container's cgroup, from which the JVM, Go and Node.js size heaps and thread
    pools.
    """
    if cgroup.unified:
        linux.bind(cgroup.directories[CORE], target)
        return
    linux.mount("tmpfs", target, "tmpfs", linux.MS_RESTRICTED, "mode=755")
    for name in cgroup.directories.keys() - {CORE}:
        os.mkdir(f"{target}/{name}")
        linux.bind(cgroup.directories[name], f"{target}/{name}")


def _mount_dev(dev: str, spec: ProcessSpec) -> None:
    linux.mount("tmpfs", dev, "tmpfs", linux.MS_NOSUID, "mode=755,size=65536k")
    for name in DEVICES:
        _mount_device(f"/dev/{name}", f"{dev}/{name}")
    if spec.terminal:
        make_mount_point(f"{dev}/console", is_file=True)
        linux.bind(os.ttyname(0), f"{dev}/console")
    if not spec.root.privileged:
        # Devices are bind mounts, so that one made with CAP_MKNOD can be refused by `nodev`.
        flags = linux.MS_REMOUNT | linux.MS_BIND | linux.MS_NOSUID | linux.MS_NODEV
        linux.mount("none", dev, flags=flags)
    for name, target in LINKS.items():
        os.symlink(target, f"{dev}/{name}")
    for name in MOUNTS:
        os.mkdir(f"{dev}/{name}")
    options = "newinstance,ptmxmode=0666,mode=0620"
    linux.mount("devpts", f"{dev}/pts", "devpts", linux.MS_NOSUID | linux.MS_NOEXEC, options)


def _mount_device(source: str, target: str) -> None:
    """Provide a device such that a container's `chmod` or `chown` cannot change the node's file."""
    try:
        os.mknod(target, stat.S_IFCHR, os.stat(source).st_rdev)
    except PermissionError:
        make_mount_point(target, is_file=True)
        linux.bind(source, target, read_only=os.getuid() == 0)
    else:
        os.chmod(target, 0o666)
        linux.bind(target, target)


def _mount_ipc(dev: str, sandbox: Sandbox) -> None:
    if sandbox.spec.host_ipc:
        for name in ("mqueue", "shm"):
            if os.path.isdir(f"/dev/{name}"):
                linux.bind(f"/dev/{name}", f"{dev}/{name}")
        return
    linux.mount("mqueue", f"{dev}/mqueue", "mqueue", linux.MS_RESTRICTED)
    own = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    linux.set_namespace(sandbox.namespaces["mnt"], linux.CLONE_NEWNS)
    shared_memory = linux.clone_tree("/")
    linux.set_namespace(own, linux.CLONE_NEWNS)
    linux.attach_tree(shared_memory, f"{dev}/shm")


def _node_devices(directory: str = "/dev") -> Iterator[tuple[str, os.stat_result]]:
    with os.scandir(directory) as entries:
        for entry in entries:
            status = entry.stat(follow_symlinks=False)
            if stat.S_ISBLK(status.st_mode) or stat.S_ISCHR(status.st_mode):
                yield entry.path, status
            elif stat.S_ISDIR(status.st_mode) and entry.name not in MOUNTS:
                yield from _node_devices(entry.path) if os.access(entry, os.R_OK) else ()
