"""A small process that receives intercepted calls for the shim, before a signal can cancel them.

The shim may be busy, or have used up its share of the CPU. This process does so little that the
scheduler runs it at once. It sends the shim a listener's number with each notification, or the
number alone to return a listener that has ended or brings a stream of datagrams.

A seccomp filter cannot see a socket's type, so it also stops calls that matter only with UDP. This
process lets those of other sockets proceed, so that their data never waits for the shim.
"""

import asyncio
import mmap
import os
import select
import socket
from collections.abc import Callable
from typing import Final

from podling.aiokit import scheduling
from podling.node.runtime.shim import inspection, linux
from podling.node.runtime.shim.sockets import messages, seccomp

STREAM: Final = 16
"""The number of datagrams in a row after which the detour is not worth its time."""
_RENAMED: Final = mmap.mmap(-1, 1 << 16)
"""Flags by inode, in memory that both processes share. A wrong flag costs only time."""


def pass_on_getsockname(inode: int) -> None:
    """Have the shim answer that call for a TCP socket."""
    _RENAMED[inode % len(_RENAMED)] = 1


class Receiver:
    """The shim's end. The process starts on demand, and ends with its channel."""

    def __init__(self) -> None:
        self._channel: socket.socket | None = None
        self._handlers: dict[int, Callable[[seccomp.Call], None]] = {}
        self._owners: dict[int, Callable[[int], None]] = {}

    def lend(
        self,
        listener: int,
        handle: Callable[[seccomp.Call], None],
        take_back: Callable[[int], None],
    ) -> None:
        """Pass a listener's calls to `handle`. Nothing else may read it until `take_back`."""
        try:
            self._channel = self._channel or self._start()
            socket.send_fds(self._channel, [listener.to_bytes(4)], [listener])
        except OSError:
            take_back(listener)
        else:
            self._handlers[listener] = handle
            self._owners[listener] = take_back

    def _start(self) -> socket.socket:
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            if linux.fork() == 0:
                try:
                    _run(theirs)
                finally:
                    os._exit(0)
        ours.setblocking(False)
        asyncio.get_running_loop().add_reader(ours, self._read, ours)
        return ours

    def _read(self, channel: socket.socket) -> None:
        try:
            message = channel.recv(128)
        except ConnectionResetError:  # What it has sent can still be read.
            return
        listener = int.from_bytes(message[:4])
        if notification := message[4:]:
            self._handlers[listener](seccomp.parse(listener, notification))
            return
        if not message:
            asyncio.get_running_loop().remove_reader(channel)
            channel.close()
            self._channel = None
        for each in [listener] if message else list(self._owners):
            del self._handlers[each]
            self._owners.pop(each)(each)


RECEIVER: Final = Receiver()


def _may_proceed(call: seccomp.Call) -> bool:
    """Whether the shim would leave a call as it is."""
    if not call.has_datagram and call.name != "getsockname":
        return False
    if call.has_datagram and messages.flags(call) & int(socket.MSG_FASTOPEN):
        return False
    try:
        if call.name == "getsockname":
            inode = inspection.socket_inode(call.pid, call.descriptor)
            if _RENAMED[inode % len(_RENAMED)]:
                return False
        protocol = inspection.socket_protocol(call.pid, call.descriptor)
    except OSError:
        return False
    return protocol.startswith((b"TCP", b"MPTCP", b"UNIX", b"NETLINK"))


def _run(channel: socket.socket) -> None:
    linux.close_all_but([channel.fileno()])
    os.setsid()  # The scheduler may divide the CPU by sessions.
    scheduling.wake_soon()
    poll = select.poll()
    poll.register(channel, select.POLLIN)
    numbers: dict[int, bytes] = {}
    datagrams: dict[int, int] = {}
    while True:
        for ready, events in poll.poll():
            if ready not in numbers:
                number, listeners, _, _ = socket.recv_fds(channel, 4, 1)
                if not listeners:
                    return
                numbers[listeners[0]] = number
                datagrams[listeners[0]] = 0
                poll.register(listeners[0], select.POLLIN)
                continue
            if events & select.POLLIN and (notification := seccomp.receive_bytes(ready)):
                call = seccomp.parse(ready, notification)
                if _may_proceed(call):
                    seccomp.answer(call, None)
                    continue
                datagrams[ready] = datagrams[ready] + 1 if call.has_datagram else 0
                channel.send(numbers[ready] + notification)
            if events & select.POLLHUP or datagrams[ready] == STREAM:
                poll.unregister(ready)
                os.close(ready)
                channel.send(numbers.pop(ready))
