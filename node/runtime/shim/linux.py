"""The Linux calls that Python's `os` does not offer, through one preloaded libc handle.

They are called between fork and exec, hence the handle is loaded with the module: loading a library
there would be slow and could deadlock. Every function raises `OSError` with the kernel's errno.
Numbers: linux/prctl.h, linux/sched.h, linux/mount.h, linux/close_range.h.
"""

import ctypes
import os
import signal
import struct

PR_SET_PDEATHSIG = 1
PR_CAPBSET_DROP = 24
PR_SET_NO_NEW_PRIVS = 38
PR_SET_CHILD_SUBREAPER = 36

CLONE_NEWNS = 0x00020000
CLONE_NEWUSER = 0x10000000

MS_RDONLY = 1
MS_NOSUID = 2
MS_NODEV = 4
MS_NOEXEC = 8
MS_REMOUNT = 32
MS_BIND = 4096
MS_REC = 16384
MS_PRIVATE = 1 << 18
MNT_DETACH = 2

_CLOSE_RANGE = 436  # the same number on every architecture, as all calls since 424
_CLOSE_RANGE_CLOEXEC = 4
_PIDFD_GETFD = 438
_PROCESS_VM_READV = {"x86_64": 310, "aarch64": 270}.get(os.uname().machine, -1)
_PROCESS_VM_WRITEV = _PROCESS_VM_READV + 1
_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41, "riscv64": 41}

_libc = ctypes.CDLL(None, use_errno=True)


def die_with_parent() -> None:
    """SIGKILL this process when the thread that forked it ends (prctl(2), PR_SET_PDEATHSIG).

    The kernel forgets this when the process changes its user: call it after that.
    """
    _check(_libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0), "prctl(PR_SET_PDEATHSIG)")


def adopt_orphans() -> None:
    """Become the parent of every descendant whose own parent ends."""
    _check(_libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), "prctl(PR_SET_CHILD_SUBREAPER)")


def forbid_new_privileges() -> None:
    """No exec from here on gains privileges (setuid programs, file capabilities)."""
    _check(_libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl(PR_SET_NO_NEW_PRIVS)")


def withhold_capability(number: int) -> None:
    """No exec from here on gives this capability, also to root; needs CAP_SETPCAP."""
    _check(_libc.prctl(PR_CAPBSET_DROP, number, 0, 0, 0), "prctl(PR_CAPBSET_DROP)")


def close_on_exec_from(first: int) -> None:
    """Mark every descriptor from `first` up close-on-exec; a kernel without the call is let be."""
    _libc.syscall(_CLOSE_RANGE, ctypes.c_uint(first), ctypes.c_uint(0xFFFFFFFF),
                  ctypes.c_uint(_CLOSE_RANGE_CLOEXEC))  # fmt: skip


def unshare(flags: int) -> None:
    _check(_libc.unshare(flags), "unshare")


def set_namespace(fd: int, kind: int) -> None:
    """Enter the namespace that `fd` (an open file of /proc/PID/ns) refers to."""
    _check(_libc.setns(fd, kind), "setns")


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    result = _libc.mount(
        os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags),
        os.fsencode(data) if data else None,
    )  # fmt: skip
    _check(result, "mount", target)


def unmount(target: str, flags: int) -> None:
    _check(_libc.umount2(os.fsencode(target), flags), "umount", target)


def pivot_root(new_root: str) -> None:
    """Make the mount point `new_root` this process's root.

    Files of the old root that are open can still be mounted, until `drop_old_root`; no relative
    path may be used in between.
    """
    number = _PIVOT_ROOT.get(os.uname().machine)
    if number is None:
        raise OSError(38, "pivot_root is not known on this architecture")
    os.chdir(new_root)
    _check(_libc.syscall(number, b".", b"."), "pivot_root", new_root)


def drop_old_root() -> None:
    """Let go of what `pivot_root` left over the new root (pivot_root(2), its last note)."""
    unmount(".", MNT_DETACH)
    os.chdir("/")


def get_descriptor(process: int, descriptor: int) -> int:
    """A copy of another process's descriptor; `process` is a pidfd."""
    return syscall(_PIDFD_GETFD, process, descriptor, 0)


def read_memory(pid: int, address: int, length: int) -> bytes:
    """What is at `address` of another process."""
    buffer = ctypes.create_string_buffer(length)
    copied = _copy_memory(_PROCESS_VM_READV, pid, address, buffer, length)
    return buffer.raw[:copied]


def write_memory(pid: int, address: int, data: bytes) -> None:
    buffer = ctypes.create_string_buffer(data, len(data))
    _copy_memory(_PROCESS_VM_WRITEV, pid, address, buffer, len(data))


def syscall(number: int, *arguments: int | bytes) -> int:
    """Any system call that returns a number; bytes are passed by reference."""
    passed = [each if isinstance(each, bytes) else ctypes.c_long(each) for each in arguments]
    result: int = _libc.syscall(ctypes.c_long(number), *passed)
    if result < 0:
        _check(result, f"syscall {number}")
    return result


def _copy_memory(
    number: int, pid: int, address: int, buffer: "ctypes.Array[ctypes.c_char]", length: int
) -> int:
    """process_vm_readv(2) and process_vm_writev(2), of one piece."""
    own = struct.pack("PN", ctypes.addressof(buffer), length)
    other = struct.pack("PN", address, length)
    return syscall(number, pid, own, 1, other, 1, 0)


def _check(result: int, call: str, target: str = "") -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}", *((target,) if target else ()))
