"""Refuses the system calls by which a process could reach the network past `seccomp`'s filter.

This second filter intercepts nothing. Each refusal is the error of a kernel that lacks the feature,
so libuv falls back from io_uring to threads, and Go from Multipath TCP to TCP.

`refuse` runs in a forked child: it must neither log nor import.
"""

import errno
import socket
import struct
from collections.abc import Sequence
from typing import Final

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.sockets.seccomp import NUMBERS, UNWATCHED, Numbers

_Step = tuple[int, int, int, int]
"""An instruction of classic BPF: the opcode, the jumps if true and if false, and a value."""

_LOAD, _AND, _EQUAL, _AT_LEAST, _RETURN = 0x20, 0x54, 0x15, 0x35, 0x06
_NUMBER, _ARCHITECTURE, _FIRST, _SECOND, _THIRD = 0, 4, 16, 24, 32
"""The offsets in `struct seccomp_data`. The last three are of the arguments."""
_ALLOW: Final = (_RETURN, 0, 0, 0x7FFF0000)
_KILL: Final = (_RETURN, 0, 0, 0x80000000)
_X32, _NO_CALL = 0x40000000, 0xFFFFFFFF
_IO_URING_SETUP: Final = 425
_TYPE_MASK: Final = 0xF
_LOCAL_FAMILIES: Final = (socket.AF_UNIX, 16, 38)
"""The last two are AF_NETLINK and AF_ALG, which Python has only on Linux."""
_PROTOCOLS: Final = (
    0, socket.IPPROTO_TCP, socket.IPPROTO_UDP, socket.IPPROTO_ICMP, socket.IPPROTO_ICMPV6,
)  # fmt: skip


def refuse() -> None:
    """Install the filter, after `seccomp.hand_over`. Raises OSError."""
    assert NUMBERS is not None
    linux.load_seccomp_filter(b"".join(struct.pack("=HBBI", *each) for each in _steps(NUMBERS)))


def _steps(numbers: Numbers) -> list[_Step]:
    unwatched = [(_LOAD, 0, 0, _THIRD), *_if(UNWATCHED, [_error(errno.EINVAL)]), _ALLOW]
    return [
        # The other filter does not know the calls of 32-bit programs.
        (_LOAD, 0, 0, _ARCHITECTURE),
        *_unless_among([numbers.audit], _KILL),
        (_LOAD, 0, 0, _NUMBER),
        *_if(_NO_CALL, [_ALLOW]),  # A debugger skips a call with this number.
        (_AT_LEAST, 0, 1, _X32),
        _error(errno.ENOSYS),
        *_if(_IO_URING_SETUP, [_error(errno.ENOSYS)]),
        *_if(numbers.sendmsg, unwatched),
        *_if(numbers.socket, _of_socket()),
        _ALLOW,
    ]


def _of_socket() -> list[_Step]:
    """Allow only the sockets whose destination is an argument of an intercepted call."""
    return [
        (_LOAD, 0, 0, _FIRST),
        *(step for family in _LOCAL_FAMILIES for step in _if(family, [_ALLOW])),
        *_unless_among([socket.AF_INET, socket.AF_INET6], _error(errno.EAFNOSUPPORT)),
        (_LOAD, 0, 0, _SECOND),
        (_AND, 0, 0, _TYPE_MASK),
        *_unless_among([socket.SOCK_STREAM, socket.SOCK_DGRAM], _error(errno.EPERM)),
        (_LOAD, 0, 0, _THIRD),
        *_unless_among(_PROTOCOLS, _error(errno.EPROTONOSUPPORT)),
        _ALLOW,
    ]


def _if(value: int, steps: Sequence[_Step]) -> list[_Step]:
    return [(_EQUAL, 0, len(steps), value), *steps]


def _unless_among(values: Sequence[int], verdict: _Step) -> list[_Step]:
    return [*((_EQUAL, len(values) - at, 0, each) for at, each in enumerate(values)), verdict]


def _error(number: int) -> _Step:
    return _RETURN, 0, 0, 0x50000 | number
