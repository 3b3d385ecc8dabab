"""Has the kernel end this process at a deadline, and signal other processes when this one ends.

Each of those is the owner of a pipe whose signal is SIGKILL (`F_SETSIG` in fcntl(2)), and which
only we hold. The first process of a PID namespace gets from a pipe only the signals that it
handles. So it is sent SIGQUIT, which ends PostgreSQL at once, and SIGTERM.
"""

import contextlib
import ctypes
import fcntl
import os
import re
import signal
import struct
from collections.abc import Collection
from typing import Final, NamedTuple

from podling.node.runtime.shim import linux

_F_SETSIG: Final = 10
_SETRESUID, _TIMER_CREATE, _TIMER_SETTIME = (
    (117, 222, 223) if os.uname().machine == "x86_64" else (147, 107, 110)
)
_BOOTTIME, _ABSOLUTE = 7, 1
_EVENT: Final = struct.Struct("qii48x")
_TIMES: Final = struct.Struct("4q")


class KernelTimer:
    """Sends this process a signal at a time of CLOCK_BOOTTIME, even if it is stopped."""

    def __init__(self, number: int) -> None:
        event, timer = ctypes.create_string_buffer(_EVENT.pack(0, number, 0)), ctypes.c_int()
        linux.syscall(_TIMER_CREATE, _BOOTTIME, ctypes.addressof(event), ctypes.addressof(timer))
        self._timer = timer.value

    def set(self, time: float) -> None:
        times = ctypes.create_string_buffer(_TIMES.pack(0, 0, int(time), int(time % 1 * 1e9)))
        linux.syscall(_TIMER_SETTIME, self._timer, _ABSOLUTE, ctypes.addressof(times), 0)


class _Target(NamedTuple):
    pid: int
    user: int
    is_init: bool


class Pipes:
    """The pipes that end processes when this one ends."""

    def __init__(self) -> None:
        self._ends: dict[_Target, list[int]] = {}

    def aim_at(self, pids: Collection[int]) -> None:
        """Make these the processes to end. Repeat it, since one may change its user."""
        wanted = set(filter(None, map(_target, pids)))
        for target in wanted - self._ends.keys():
            self._ends[target] = ends = list[int]()
            numbers = [signal.SIGQUIT, signal.SIGTERM] if target.is_init else [signal.SIGKILL]
            with contextlib.suppress(OSError):  # It has ended, or only `kill` can reach it.
                for number in numbers:
                    ends += os.pipe()
                    _arm(ends[-2:], target, number)
        for target in self._ends.keys() - wanted:
            ends = self._ends.pop(target)
            for end in ends:
                fcntl.fcntl(end, fcntl.F_SETFL, 0)
            for end in ends:
                os.close(end)


def _target(pid: int) -> _Target | None:
    try:
        with open(f"/proc/{pid}/status", "rb") as file:
            status = file.read()
    except OSError:
        return None
    user = int(status.partition(b"\nUid:")[2].split(maxsplit=1)[0])
    return _Target(pid, user, bool(re.search(rb"\nNSpid:.*\t1\n", status)))


def _arm(ends: list[int], target: _Target, number: int) -> None:
    own = os.geteuid()
    # The kernel checks the user who set the owner, and grants the root of a namespace nothing.
    if target.user != own:
        linux.syscall(_SETRESUID, -1, target.user, -1)
    try:
        for end in ends:  # Whichever is closed first makes the other one send the signal.
            fcntl.fcntl(end, _F_SETSIG, number)
            fcntl.fcntl(end, fcntl.F_SETOWN, target.pid)
            fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)
    finally:
        if target.user != own:
            linux.syscall(_SETRESUID, -1, own, -1)
