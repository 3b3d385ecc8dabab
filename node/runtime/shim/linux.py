"""The Linux calls that Python's `os` does not offer, through one preloaded libc handle.

They are called between fork and exec, hence the handle is loaded with the module: loading a library
there would be slow and could deadlock. Every function raises `OSError` with the kernel's errno.
Numbers: linux/prctl.h, linux/sched.h, linux/mount.h, linux/capability.h.
"""

import contextlib
import ctypes
import errno
import gc
import os
import resource
import signal
import struct
import sys
from collections.abc import Iterable, Iterator
from typing import NoReturn

PR_SET_PDEATHSIG = 1
PR_GET_DUMPABLE = 3
PR_SET_DUMPABLE = 4
PR_SET_SECCOMP = 22
PR_CAPBSET_DROP = 24
PR_SET_SECUREBITS = 28
PR_SET_NO_NEW_PRIVS = 38
PR_SET_CHILD_SUBREAPER = 36

CLONE_PARENT = 0x00008000
CLONE_NEWNS = 0x00020000
CLONE_NEWCGROUP = 0x02000000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWUSER = 0x10000000
CLONE_NEWPID = 0x20000000

MS_RDONLY = 1
MS_NOSUID = 2
MS_NODEV = 4
MS_NOEXEC = 8
MS_RESTRICTED = MS_NOSUID | MS_NODEV | MS_NOEXEC
MS_REMOUNT = 32
MS_BIND = 4096
MS_REC = 16384
MS_PRIVATE = 1 << 18
MS_SLAVE = 1 << 19
MS_SHARED = 1 << 20
MNT_DETACH = 2

_AT_FDCWD, _AT_EMPTY_PATH, _AT_RECURSIVE = -100, 0x1000, 0x8000
_OPEN_TREE_CLONE = 1
_MOVE_MOUNT_F_EMPTY_PATH, _MOVE_MOUNT_T_SYMLINKS = 0x4, 0x10
_MOVE_MOUNT_T_EMPTY_PATH, _MOVE_MOUNT_SET_GROUP = 0x40, 0x100
_MOUNT_ATTR_IDMAP = 0x100000
_SECBIT_NO_SETUID_FIXUP = 4
_SECCOMP_MODE_FILTER = 2
_CAPABILITY_VERSION_3 = 0x20080522

_OPEN_TREE = 428  # the same number on every architecture, as all calls since 424
_MOVE_MOUNT = 429
_CLOSE_RANGE = 436
_MOUNT_SETATTR = 442
_PROCESS_VM_READV = {"x86_64": 310, "aarch64": 270}.get(os.uname().machine, -1)
_PROCESS_VM_WRITEV = _PROCESS_VM_READV + 1
_CLONE = {"x86_64": 56, "aarch64": 220, "riscv64": 220}.get(os.uname().machine, -1)
_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41, "riscv64": 41}

_libc = ctypes.CDLL(None, use_errno=True)


def die_with_parent() -> None:
    """SIGKILL this process when the thread that forked it ends (prctl(2), PR_SET_PDEATHSIG).

    The kernel forgets this when the process changes its user: call it after that.
    """
    _check(_libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0), "prctl(PR_SET_PDEATHSIG)")


def adopt_orphans() -> None:
    """Become a subreaper: the parent of every descendant whose own parent ends."""
    _check(_libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), "prctl(PR_SET_CHILD_SUBREAPER)")


def forbid_new_privileges() -> None:
    """Prevent later execs from gaining privileges by setuid bits or file capabilities."""
    _check(_libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl(PR_SET_NO_NEW_PRIVS)")


def withhold_capability(number: int) -> None:
    """Drop a capability from the bounding set, so no exec grants it. Needs CAP_SETPCAP."""
    _check(_libc.prctl(PR_CAPBSET_DROP, number, 0, 0, 0), "prctl(PR_CAPBSET_DROP)")


def remove_capabilities(numbers: Iterable[int]) -> None:
    """Remove capabilities from the effective and permitted sets, and empty the inheritable set."""
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
    sets = (ctypes.c_uint32 * 6)()  # effective, permitted, inheritable: low halves, then high
    _check(_libc.capget(header, sets), "capget")
    mask = sum(1 << number for number in numbers)
    for first, removed in ((0, mask), (3, mask >> 32)):
        sets[first] &= ~removed
        sets[first + 1] &= ~removed
        sets[first + 2] = 0
    _check(_libc.capset(header, sets), "capset")


def create_files_as(user: int, group: int) -> None:
    """Change the user and group that own newly created files, keeping all capabilities."""
    _check(_libc.prctl(PR_SET_SECUREBITS, _SECBIT_NO_SETUID_FIXUP, 0, 0, 0), "prctl")
    _libc.setfsgid(group)
    _libc.setfsuid(user)


@contextlib.contextmanager
def accessing_files_as(user: int, group: int) -> Iterator[None]:
    """Let the kernel judge this thread's access to files by other IDs, if it may take them."""
    was_traceable = _libc.prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) == 1
    former_group = _libc.setfsgid(group)
    former_user = _libc.setfsuid(user)
    try:
        _raise_capabilities()
        yield
    finally:
        _libc.setfsuid(former_user)
        _libc.setfsgid(former_group)
        if was_traceable:
            allow_tracing()


def _raise_capabilities() -> None:
    """Make all permitted capabilities effective. A change of the user has lowered some."""
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
    sets = (ctypes.c_uint32 * 6)()
    _check(_libc.capget(header, sets), "capget")
    for first in (0, 3):
        sets[first] = sets[first + 1]
    _check(_libc.capset(header, sets), "capset")


def allow_tracing() -> None:
    """Let this process's user inspect it, which the kernel forbids after any change of its IDs."""
    _check(_libc.prctl(PR_SET_DUMPABLE, 1, 0, 0, 0), "prctl(PR_SET_DUMPABLE)")


def forbid_tracing() -> None:
    """Require CAP_SYS_PTRACE for reading this process's memory, until the next exec."""
    _check(_libc.prctl(PR_SET_DUMPABLE, 0, 0, 0, 0), "prctl(PR_SET_DUMPABLE)")


def load_seccomp_filter(program: bytes) -> None:
    """Load a classic BPF seccomp filter. Needs CAP_SYS_ADMIN, or `forbid_new_privileges` first."""
    buffer = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // 8, ctypes.addressof(buffer))
    _check(_libc.prctl(PR_SET_SECCOMP, _SECCOMP_MODE_FILTER, header, 0, 0), "seccomp")


def fork() -> int:
    """As `os.fork`, but the child has all signals blocked and collects no garbage.

    Its signals would reach the parent's wake-up pipe, and a collection would copy most pages.
    Python's at-fork hooks are skipped: the shim has one thread, and they cost a third of a fork.
    """
    before, pid = ctypes.create_string_buffer(128), -1
    _libc.pthread_sigmask(signal.SIG_BLOCK, b"\xff" * 128, before)
    try:
        pid = int(_libc.fork())
        _check(min(pid, 0), "fork")
    finally:
        if pid == 0:
            gc.disable()
        else:
            _libc.pthread_sigmask(signal.SIG_SETMASK, before, None)
    return pid


def fork_sibling(namespaces: int = 0) -> int:
    """Fork a child of this process's parent, in new `namespaces`. Call it in a `fork` only."""
    return syscall(_CLONE, CLONE_PARENT | signal.SIGCHLD | namespaces, 0, 0, 0, 0)


def close_all_but(kept: Iterable[int]) -> None:
    """Close every other descriptor from 3 up."""
    first = 3
    for fd in (*sorted(kept), os.sysconf("SC_OPEN_MAX")):
        if _libc.syscall(_CLOSE_RANGE, first, fd - 1, 0):  # empty, or before Linux 5.9
            os.closerange(first, fd)
        first = fd + 1


def unshare(flags: int) -> None:
    _check(_libc.unshare(flags), "unshare")


def unshare_user(user: int, group: int) -> None:
    """Enter a new user namespace in which this process's own user and group have these ids."""
    outside = os.getuid(), os.getgid()
    unshare(CLONE_NEWUSER)
    map_one_user("self", (user, group), outside)


def limit_tasks(limit: int) -> None:
    """Lower this process's RLIMIT_NPROC for good, unless `limit` is 0."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NPROC)
    if limit:
        limit = limit if soft == resource.RLIM_INFINITY else min(limit, soft)
        resource.setrlimit(resource.RLIMIT_NPROC, (limit, limit))


@contextlib.contextmanager
def new_user_namespace(tasks: int = 0) -> Iterator[int]:
    """Yield the PID of a child in a new user namespace that has no IDs yet. Raises OSError.

    Nothing can fork there while this user has `tasks` processes and threads, unless that is 0.
    """
    (ready, report), (wait, done) = os.pipe(), os.pipe()
    with contextlib.ExitStack() as stack:
        for descriptor in (ready, wait, done):
            stack.callback(os.close, descriptor)
        try:
            pid = _start_holder(report, wait, tasks)
        finally:
            os.close(report)
        stack.callback(os.waitpid, pid, 0)
        stack.callback(os.kill, pid, signal.SIGKILL)
        if not os.read(ready, 1):
            raise PermissionError(errno.EPERM, "this user may not create user namespaces")
        yield pid


def _start_holder(report: int, wait: int, tasks: int) -> int:
    if len(os.listdir("/proc/self/task")) > 1:
        # As in a user's tests. A `fork` could wait forever for a lock of another thread.
        streams = [(os.POSIX_SPAWN_DUP2, wait, 0), (os.POSIX_SPAWN_DUP2, report, 1)]
        command = [sys.executable, "-IS", __file__, str(tasks)]
        return os.posix_spawn(command[0], command, os.environ, file_actions=streams)
    if (pid := fork()) == 0:
        _hold_user_namespace(report, wait, tasks)
    return pid


def _hold_user_namespace(report: int, wait: int, tasks: int) -> NoReturn:
    try:
        close_all_but([report, wait])
        limit_tasks(tasks)
        unshare(CLONE_NEWUSER)
        unshare(CLONE_NEWUTS)  # Ubuntu's AppArmor allows the first call, but then no capability.
        os.write(report, b"1")
        os.read(wait, 1)
    finally:
        os._exit(0)


def map_one_user(process: str, inside: tuple[int, int], outside: tuple[int, int]) -> None:
    """Give the new user namespace of /proc/`process` one user and one group."""
    users, groups = (b"%d %d 1" % pair for pair in zip(inside, outside, strict=True))
    for name, content in (("setgroups", b"deny"), ("uid_map", users), ("gid_map", groups)):
        with open(f"/proc/{process}/{name}", "wb") as file:
            file.write(content)


def set_namespace(fd: int, kind: int) -> None:
    """Enter the namespace that `fd` (an open file of /proc/PID/ns) refers to."""
    _check(_libc.setns(fd, kind), "setns")


def join_namespaces(paths: Iterable[str]) -> None:
    """Enter namespaces in order. All are opened first, since entering one can hide the others."""
    for fd in [os.open(path, os.O_RDONLY) for path in paths]:
        set_namespace(fd, 0)
        os.close(fd)


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    result = _libc.mount(
        os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags),
        os.fsencode(data) if data else None,
    )  # fmt: skip
    _check(result, "mount", target)


def clone_tree(path: str, *, recursive: bool = True) -> int:
    """A descriptor of a detached bind mount of `path` (open_tree(2))."""
    flags = _OPEN_TREE_CLONE | (_AT_RECURSIVE if recursive else 0) | os.O_CLOEXEC
    tree: int = _libc.syscall(_OPEN_TREE, _AT_FDCWD, os.fsencode(path), flags)
    _check(min(tree, 0), "open_tree", path)
    return tree


def attach_tree(tree: int, target: str) -> None:
    """Mount what `clone_tree` returned."""
    flags = _MOVE_MOUNT_F_EMPTY_PATH | _MOVE_MOUNT_T_SYMLINKS
    result = _libc.syscall(_MOVE_MOUNT, tree, b"", _AT_FDCWD, os.fsencode(target), flags)
    _check(result, "move_mount", target)


def bind(source: str, target: str, *, read_only: bool = False) -> None:
    """Mount `source`, with the mounts below it, at `target`."""
    tree = clone_tree(source)
    if read_only:
        set_read_only(tree, recursive=True)
    attach_tree(tree, target)
    os.close(tree)


def set_read_only(tree: int, *, recursive: bool) -> None:
    """Make the mount behind the descriptor `tree` read-only."""
    _set_mount_attributes(tree, _AT_RECURSIVE if recursive else 0, MS_RDONLY, 0)


def forbid_devices(tree: int) -> None:
    """Keep the device files in the mount behind the descriptor `tree` from being opened."""
    _set_mount_attributes(tree, 0, MS_NODEV, 0)


def set_propagation(tree: int, propagation: int, *, recursive: bool = True) -> None:
    """Set MS_PRIVATE, MS_SLAVE or MS_SHARED on the mounts of a tree."""
    _set_mount_attributes(tree, _AT_RECURSIVE if recursive else 0, 0, propagation)


def copy_propagation(source: int, target: int) -> None:
    """Give the private mount `target` the peers and the master of the mount `source`."""
    flags = _MOVE_MOUNT_F_EMPTY_PATH | _MOVE_MOUNT_T_EMPTY_PATH | _MOVE_MOUNT_SET_GROUP
    _check(_libc.syscall(_MOVE_MOUNT, source, b"", target, b"", flags), "move_mount (Linux 5.15)")


def set_id_map(tree: int, user_namespace: int) -> None:
    """ID-map a detached mount tree, so that in that user namespace its files have their on-disk
    owners.
    """
    _set_mount_attributes(tree, _AT_RECURSIVE, _MOUNT_ATTR_IDMAP, 0, user_namespace)


def _set_mount_attributes(
    tree: int, flags: int, attributes: int, propagation: int, user_namespace: int = 0
) -> None:
    packed = struct.pack("4Q", attributes, 0, propagation, user_namespace)
    size = ctypes.c_size_t(len(packed))
    result = _libc.syscall(_MOUNT_SETATTR, tree, b"", flags | _AT_EMPTY_PATH, packed, size)
    _check(result, "id-mapped mount" if user_namespace else "mount_setattr (Linux 5.12)")


def detach(target: str) -> None:
    """Unmount `target` lazily, with the mounts below it."""
    _check(_libc.umount2(os.fsencode(target), MNT_DETACH), "umount", target)


def pivot_root(new_root: str) -> None:
    """Make the mount point `new_root` the root, and detach the old one (pivot_root(2), NOTES)."""
    number = _PIVOT_ROOT.get(os.uname().machine)
    if number is None:
        raise OSError(38, "pivot_root is not known on this architecture")
    os.chdir(new_root)
    _check(_libc.syscall(number, b".", b"."), "pivot_root", new_root)
    detach(".")
    os.chdir("/")


def is_same_place(one: str, other: str) -> bool:
    """Whether two paths lead to the same place. Unlike stat(2), this waits for no mount there."""
    places = set()
    try:
        for path in (one, other):
            descriptor = os.open(path, os.O_PATH)
            places.add(os.readlink(f"/proc/self/fd/{descriptor}"))
            os.close(descriptor)
    except OSError:
        return False
    return len(places) == 1


def read_memory(pid: int, address: int, length: int) -> bytes:
    """Read `length` bytes at `address` in another process's memory."""
    buffer = ctypes.create_string_buffer(length)
    copied = _copy_memory(_PROCESS_VM_READV, pid, address, buffer, length)
    return buffer.raw[:copied]


def write_memory(pid: int, address: int, data: bytes) -> None:
    buffer = ctypes.create_string_buffer(data, len(data))
    _copy_memory(_PROCESS_VM_WRITEV, pid, address, buffer, len(data))


def disconnect(descriptor: int) -> None:
    """Connect a socket to the family AF_UNSPEC, which Python cannot express."""
    _check(_libc.connect(descriptor, bytes(16), 16), "connect")


def syscall(number: int, *arguments: int | bytes) -> int:
    """Make any system call that returns a number; bytes arguments are passed as pointers."""
    passed = [each if isinstance(each, bytes) else ctypes.c_long(each) for each in arguments]
    result: int = _libc.syscall(ctypes.c_long(number), *passed)
    if result < 0:
        _check(result, f"syscall {number}")
    return result


def describe(error: BaseException) -> str:
    """An error's text for people, without Python's `[Errno 2]`."""
    if not isinstance(error, OSError):
        return f"{type(error).__name__}: {error}"
    text = error.strerror or str(error)
    text += f": {error.filename}" if error.filename else ""
    # This file also runs as a script, so it imports nothing from Podling.
    is_plain = isinstance(error.errno, int) and error.strerror == os.strerror(error.errno)
    if is_plain and (last := error.__traceback__):
        # Not `os_errors.describe`, which would read source files from the container's root, and
        # not `traceback`, whose import every cluster's start would wait for.
        while last.tb_next:
            last = last.tb_next
        code = last.tb_frame.f_code
        text += f" (in {code.co_name}, {os.path.basename(code.co_filename)}:{last.tb_lineno})"
    return text


def _copy_memory(
    number: int, pid: int, address: int, buffer: ctypes.Array[ctypes.c_char], length: int
) -> int:
    """Copy one buffer from or to another process, by process_vm_readv(2) or
    process_vm_writev(2).
    """
    own = struct.pack("PN", ctypes.addressof(buffer), length)
    other = struct.pack("PN", address, length)
    return syscall(number, pid, own, 1, other, 1, 0)


def _check(result: int, call: str, target: str = "") -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}", *((target,) if target else ()))


if __name__ == "__main__":
    _hold_user_namespace(report=1, wait=0, tasks=int(sys.argv[1]))
