"""Waking up in time on a machine that is busy with other things.

Who waits for messages needs the processor seldom, but soon. Where many others want it, Linux lets a
thread that wakes up wait until most of them have had their turn: with fifty of them on two
processors that is a tenth of a second, for each message, and in all a fiftieth of the time.

* Any process may ask for shorter turns, and gets the first of them earlier; all in all that is no
  more time than before (Linux 6.12: sched_runtime in sched_setattr(2); earlier kernels take no
  notice).
* Who has the privilege may have more of the time (nice(1), CAP_SYS_NICE).
"""

import contextlib
import ctypes
import os
import platform
import struct

NICE = -5
"""Three times the time of others, when all want it."""
SHORT = 500_000
"""Nanoseconds: most messages are handled in one turn. The kernel gives turns of a fifth of that,
but each interruption on a busy machine costs what is in the processor's caches."""
_SET_ATTRIBUTES = {"x86_64": 314, "aarch64": 274}
"""The number of the system call sched_setattr, for which Python has no function; that of
sched_getattr is the next one."""
_ATTRIBUTES = struct.Struct("=IIQiIQQQ")
"""struct sched_attr: size, policy, flags, nice, priority, runtime, deadline, period."""


def wake_soon() -> None:
    """Do both, as far as possible, for the calling thread and those that it starts from now on.

    Who has started the process with another priority than the usual one has decided.
    """
    if os.getpriority(os.PRIO_PROCESS, 0) == 0:
        with contextlib.suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, 0, NICE)
    shorten_turns()


def shorten_turns() -> int:
    """Returns how long they are now, in nanoseconds; 0 if the kernel knows no such wishes."""
    number = _SET_ATTRIBUTES.get(platform.machine())
    if number is None or os.sched_getscheduler(0) != os.SCHED_OTHER:
        return 0
    call = ctypes.CDLL(None).syscall
    nice = os.getpriority(os.PRIO_PROCESS, 0)
    wish = _ATTRIBUTES.pack(_ATTRIBUTES.size, os.SCHED_OTHER, 0, nice, 0, SHORT, 0, 0)
    call(number, 0, wish, 0)
    granted = ctypes.create_string_buffer(_ATTRIBUTES.size)
    call(number + 1, 0, granted, _ATTRIBUTES.size, 0)
    return int(_ATTRIBUTES.unpack(granted.raw)[5])
