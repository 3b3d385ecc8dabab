"""Intercepts a process's socket calls with seccomp_unotify(2), for another process to handle.

The child calls `hand_over`. The shim calls `receive`, and then `answer`. The constants are
from linux/seccomp.h, linux/audit.h and asm/unistd.h.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import socket
import struct
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass
from typing import Final, NamedTuple

from podling.node.runtime.shim import linux

_SET_MODE_FILTER = 1
_NEW_LISTENER = 1 << 3
_WAIT_KILLABLE = 1 << 5
"""Since Linux 5.19, this keeps signals from canceling a call that the shim has received."""
_RESTART_BEFORE_RECEIPT = 1 << 6
"""Since Linux 7.4, this restarts a call that a signal interrupts before the shim receives it."""
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_RECEIVE, _SEND = 0xC0502100, 0xC0182101
_ID_VALID, _SET_FLAGS = 0x40082102, 0x40082104
_ADD_DESCRIPTOR = 0x40182103
_CONTINUE = _SYNC_WAKE_UP = 1
UNWATCHED = 0x40000000
"""MSG_CMSG_CLOEXEC, which `sendmsg` ignores. It exempts the call in `hand_over` from the filter."""
_NGINX = ("nginx", "nginx-debug", "openresty")


@dataclass(frozen=True, slots=True)
class Numbers:
    """The audit architecture and system call numbers of one CPU architecture."""

    audit: int
    seccomp: int
    bind: int
    connect: int
    sendto: int
    listen: int
    sendmsg: int
    sendmmsg: int
    recvfrom: int
    recvmsg: int
    recvmmsg: int
    socket: int
    getsockname: int


NUMBERS: Final = {
    "x86_64": Numbers(0xC000003E, 317, 49, 42, 44, 50, 46, 307, 45, 47, 299, 41, 51),
    "aarch64": Numbers(0xC00000B7, 277, 200, 203, 206, 201, 211, 269, 207, 212, 243, 198, 204),
}.get(os.uname().machine)
"""The numbers for this machine; None if its architecture is not supported."""
_NAMES: Final = {number: name for name, number in asdict(NUMBERS).items()} if NUMBERS else {}


class Call(NamedTuple):
    """A seccomp notification: one intercepted system call that waits for a response."""

    listener: int
    id: int
    pid: int
    """The ID of the calling thread."""
    name: str
    arguments: list[int]

    @property
    def descriptor(self) -> int:
        return self.arguments[0]

    @property
    def has_datagram(self) -> bool:
        return self.name.startswith(("send", "recv"))


def direct_calls(argv: Sequence[str], chosen: Collection[str]) -> frozenset[str]:
    """Return the calls of a command that are not intercepted, so that no signal interrupts them.

    Node's `cluster` needs another answer from `getsockname`. nginx does not, and never retries it.
    Only the pod can choose `recvmsg`, because musl's resolver needs another answer from that.
    """
    if chosen:
        return frozenset(chosen) - {"none"}
    names = map(os.path.basename, argv)
    program = next((each for each in names if each != "docker-entrypoint.sh"), "")
    return frozenset({"getsockname"} if program in _NGINX else ())


def hand_over(
    channel: socket.socket, *, creation: bool = False, direct: Collection[str] = ()
) -> None:
    """Install the seccomp filter, and send its listener over a Unix socket. Raises OSError."""
    listener = watch(creation=creation, direct=direct)
    with contextlib.suppress(OSError):  # Since Linux 6.6, both sides can stay on one CPU.
        fcntl.ioctl(listener, _SET_FLAGS, _SYNC_WAKE_UP)
    rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", listener)
    channel.sendmsg([b"l"], [rights], UNWATCHED)
    os.close(listener)


def watch(*, creation: bool = False, direct: Collection[str] = ()) -> int:
    """Intercept the socket calls that may have an address, in this process and its children.

    With `creation`, the calls that create IP sockets are intercepted too. Those in `direct` are
    not. Returns the listener descriptor; once its last copy closes, those calls fail with ENOSYS.
    Without root, or without CAP_SYS_ADMIN, this also sets no_new_privs. Raises OSError.
    """
    if NUMBERS is None:
        raise OSError(errno.ENOSYS, f"seccomp is not known on {os.uname().machine}")
    if os.geteuid() != 0:
        linux.forbid_new_privileges()
    program = _program(NUMBERS, creation, direct)
    try:
        return _load(NUMBERS.seccomp, program)
    except PermissionError:
        linux.forbid_new_privileges()
        return _load(NUMBERS.seccomp, program)


def _load(number: int, program: bytes) -> int:
    buffer = ctypes.create_string_buffer(program)
    filters = struct.pack("@HxxxxxxP", len(program) // 8, ctypes.addressof(buffer))
    for flags in (_WAIT_KILLABLE | _RESTART_BEFORE_RECEIPT, _WAIT_KILLABLE):
        with contextlib.suppress(OSError):
            return linux.syscall(number, _SET_MODE_FILTER, _NEW_LISTENER | flags, filters)
    return linux.syscall(number, _SET_MODE_FILTER, _NEW_LISTENER, filters)


def receive(listener: int) -> Call | None:
    """Return the next intercepted system call; None if its process was killed meanwhile."""
    notification = receive_bytes(listener)
    return parse(listener, notification) if notification else None


def receive_bytes(listener: int) -> bytes:
    notification = bytearray(80)
    try:
        fcntl.ioctl(listener, _RECEIVE, notification)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EINTR, errno.EAGAIN):
            return b""
        raise
    return bytes(notification)


def parse(listener: int, notification: bytes) -> Call:
    call_id, pid, _, number, _, _, *arguments = struct.unpack("=QIIiIQ6Q", notification)
    return Call(listener, call_id, pid, _NAMES[number], arguments)


def is_waiting(call: Call) -> bool:
    """Whether the notification is still valid, which proves that its PID has not been reused."""
    try:
        fcntl.ioctl(call.listener, _ID_VALID, struct.pack("=Q", call.id))
    except OSError:
        return False
    return True


def add_descriptor(call: Call, descriptor: int, flags: int) -> int:
    """Copy a descriptor into the caller, and return its number there. It needs Linux 5.9."""
    request = bytearray(struct.pack("=QIIII", call.id, 0, descriptor, 0, flags))
    return int(fcntl.ioctl(call.listener, _ADD_DESCRIPTOR, request))


def answer(call: Call, result: int | None) -> None:
    """Complete a call with a result or a negative errno. With None, the kernel executes it."""
    fields = (0, 0, _CONTINUE) if result is None else (max(result, 0), min(result, 0), 0)
    try:
        fcntl.ioctl(call.listener, _SEND, struct.pack("=QqiI", call.id, *fields))
    except OSError as error:
        if error.errno != errno.ENOENT:  # ENOENT means that the call was interrupted or killed.
            raise


def _program(numbers: Numbers, creation: bool, direct: Collection[str]) -> bytes:
    """Build the classic BPF filter. Each step is (opcode, jump if true, jump if false, value)."""
    load, equal, leave = 0x20, 0x15, 0x06
    allow, notify = (leave, 0, 0, _ALLOW), (leave, 0, 0, _NOTIFY)
    # `send` and `recv` are these calls with a null address, which is the fifth argument.
    if_address = [(load, 0, 0, 48), (equal, 0, 3, 0), (load, 0, 0, 52), (equal, 0, 1, 0), allow]
    if_ip = [(load, 0, 0, 16), (equal, 2, 0, socket.AF_INET), (equal, 1, 0, socket.AF_INET6), allow]
    conditions = {
        numbers.socket: if_ip if creation else [allow],
        numbers.sendto: if_address,
        numbers.recvfrom: if_address,
        numbers.sendmsg: [(load, 0, 0, 32), (equal, 0, 1, UNWATCHED), allow],
    }
    steps = [(load, 0, 0, 4), (equal, 1, 0, numbers.audit), allow, (load, 0, 0, 0)]
    for number in sorted(_NAMES.keys() - {numbers.audit, numbers.seccomp}):
        condition = [allow] if _NAMES[number] in direct else conditions.get(number, [])
        steps += [(equal, 0, len(condition) + 1, number), *condition, notify]
    return b"".join(struct.pack("=HBBI", *step) for step in (*steps, allow))
