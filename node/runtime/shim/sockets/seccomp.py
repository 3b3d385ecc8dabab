"""Intercepts a process's socket calls with seccomp_unotify(2), for another process to handle.

The child calls `watch`. The shim calls `receive`, and then `proceed` or `answer`. The constants are
from linux/seccomp.h, linux/audit.h and asm/unistd.h.
"""

import ctypes
import errno
import fcntl
import os
import struct
from dataclasses import dataclass
from typing import Final

from podling.node.runtime.shim import linux

_SET_MODE_FILTER = 1
_NEW_LISTENER, _WAIT_KILLABLE = 1 << 3, 1 << 5
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_RECEIVE, _SEND = 0xC0502100, 0xC0182101
_CONTINUE = 1


@dataclass(frozen=True, slots=True)
class Numbers:
    """The audit architecture and system call numbers of one CPU architecture."""

    audit: int
    seccomp: int
    bind: int
    connect: int
    sendto: int
    listen: int


NUMBERS: Final = {
    "x86_64": Numbers(0xC000003E, 317, 49, 42, 44, 50),
    "aarch64": Numbers(0xC00000B7, 277, 200, 203, 206, 201),
}.get(os.uname().machine)
"""The numbers for this machine; None if its architecture is not supported."""


@dataclass(frozen=True, slots=True)
class Call:
    """One intercepted system call that waits for a decision."""

    id: int
    pid: int
    """The ID of the calling thread."""
    name: str
    """The name of the call: bind, listen, connect or sendto."""
    descriptor: int
    pointer: int
    """The address of the call's `struct sockaddr` of size `length`; for listen, the backlog."""
    length: int


def watch() -> int:
    """Intercept `bind`, `listen`, `connect` and `sendto` in this process and its children.

    Returns the listener descriptor; once its last copy closes, those calls fail with ENOSYS.
    Without root, this also sets no_new_privs. Raises OSError.
    """
    if NUMBERS is None:
        raise OSError(errno.ENOSYS, f"seccomp is not known on {os.uname().machine}")
    if os.geteuid() != 0:
        linux.forbid_new_privileges()
    program = _program(NUMBERS)
    buffer = ctypes.create_string_buffer(program)
    filters = struct.pack("@HxxxxxxP", len(program) // 8, ctypes.addressof(buffer))
    for flags in (_NEW_LISTENER | _WAIT_KILLABLE, _NEW_LISTENER):
        try:
            return linux.syscall(NUMBERS.seccomp, _SET_MODE_FILTER, flags, filters)
        except OSError as error:  # kernels before 5.19 do not know the second flag
            if error.errno != errno.EINVAL or flags == _NEW_LISTENER:
                raise
    raise AssertionError("unreachable")


def receive(listener: int) -> Call | None:
    """Return the next intercepted system call; None if its process was killed meanwhile."""
    notification = bytearray(80)
    try:
        fcntl.ioctl(listener, _RECEIVE, notification)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EINTR, errno.EAGAIN):
            return None
        raise
    call_id, pid, _, number, _, _, *arguments = struct.unpack("=QIIiIQ6Q", notification)
    assert NUMBERS is not None
    if number == NUMBERS.sendto:
        return Call(call_id, pid, "sendto", arguments[0], *arguments[4:])
    name = {NUMBERS.bind: "bind", NUMBERS.listen: "listen"}.get(number, "connect")
    return Call(call_id, pid, name, *arguments[:3])


def proceed(listener: int, call: Call) -> None:
    """Let the kernel execute the intercepted system call unchanged."""
    _send(listener, struct.pack("=QqiI", call.id, 0, 0, _CONTINUE))


def answer(listener: int, call: Call, error: int) -> None:
    """Complete a call that was carried out on the process's behalf; `error` is its errno, or 0."""
    _send(listener, struct.pack("=QqiI", call.id, 0, -error, 0))


def _send(listener: int, response: bytes) -> None:
    try:
        fcntl.ioctl(listener, _SEND, response)
    except OSError as error:
        if error.errno != errno.ENOENT:  # its process was killed
            raise


def _program(numbers: Numbers) -> bytes:
    """A classic BPF program over `struct seccomp_data`: (code, jump if true, if false, value)."""
    load, equal, leave = 0x20, 0x15, 0x06
    return b"".join(
        struct.pack("=HBBI", *instruction)
        for instruction in (
            (load, 0, 0, 4),  # the architecture
            (equal, 0, 8, numbers.audit),
            (load, 0, 0, 0),  # the call's number
            (equal, 7, 0, numbers.listen),
            (equal, 6, 0, numbers.bind),
            (equal, 5, 0, numbers.connect),
            (equal, 0, 3, numbers.sendto),
            (load, 0, 0, 56),  # the length of its address: `send` has none, and does not wait
            (equal, 2, 0, 16),
            (equal, 1, 0, 28),
            (leave, 0, 0, _ALLOW),
            (leave, 0, 0, _NOTIFY),
        )
    )
