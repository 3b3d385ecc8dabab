"""Gives the sockets of a container the addresses that `pod_addresses` says.

The shim is told of each `bind` and `connect` by the kernel. It binds a duplicate of the
container's socket, which is the same socket, or changes the address that the call is about to use.
A call that it cannot help goes on as the program made it.
"""

import asyncio
import contextlib
import errno
import logging
import os
import select
import socket
from collections.abc import Iterator
from ipaddress import IPv4Address

from podling.node.runtime.shim import linux, process_table
from podling.node.runtime.shim.sockets import pod_addresses, seccomp
from podling.node.runtime.shim.sockets.pod_addresses import Address
from podling.node.runtime.shim.sockets.seccomp import Call

log = logging.getLogger(__name__)

IP_BIND_ADDRESS_NO_PORT = 24
"""linux/in.h: the port is chosen by `connect`, so that more than 28,000 connections fit."""


class SocketKeeper:
    """That of one container, from its first process's start until its last one's end."""

    def __init__(self, listener: int, pod: IPv4Address) -> None:
        """`listener`: what `seccomp.watch` returned in the container; closed here."""
        self._listener = listener
        self._pod = pod
        self._poll = select.poll()
        self._poll.register(listener, select.POLLIN)
        asyncio.get_running_loop().add_reader(listener, self._serve)

    def _serve(self) -> None:
        events = self._poll.poll(0)
        if events and events[0][1] & select.POLLIN:
            call = seccomp.receive(self._listener)
            if call is not None:
                self._decide(call)
        elif events:  # Nobody is left who could call.
            asyncio.get_running_loop().remove_reader(self._listener)
            os.close(self._listener)

    def _decide(self, call: Call) -> None:
        try:
            error = self._carry_out(call)
        except (OSError, ValueError) as reason:
            log.debug("process %d keeps the address that it wants: %s", call.pid, reason)
            error = None
        if error is None:
            seccomp.proceed(self._listener, call)
        else:
            seccomp.answer(self._listener, call, error)

    def _carry_out(self, call: Call) -> int | None:
        """The call's errno, or None if the kernel is to carry it out. Raises OSError."""
        descriptor, pointer, length, *_ = call.arguments
        sockaddr = linux.read_memory(call.pid, pointer, min(length, 28))
        wanted = pod_addresses.parse(sockaddr)
        if wanted is None or seccomp.NUMBERS is None:
            return None
        if call.number == seccomp.NUMBERS.bind:
            with _duplicate(call.pid, descriptor) as own:
                return self._bind(own, wanted)
        if pod_addresses.needs_source(wanted) or wanted.ip in pod_addresses.LOCALHOST:
            with _duplicate(call.pid, descriptor) as own:
                self._bind_source(own)
            if found := pod_addresses.to_connect(wanted, self._pod):
                linux.write_memory(call.pid, pointer, pod_addresses.pack(found, sockaddr))
        return None

    def _bind(self, own: socket.socket, wanted: Address) -> int | None:
        only_ipv6 = own.family == socket.AF_INET6 and bool(
            own.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
        )
        found = pod_addresses.to_bind(wanted, self._pod, only_ipv6=only_ipv6)
        if found is None:
            return None
        try:
            own.bind((str(found.ip), found.port))
        except OSError as error:
            return error.errno or errno.EINVAL
        return 0

    def _bind_source(self, own: socket.socket) -> None:
        """Unless the program has bound it, or it is connected already."""
        if own.getsockname()[1]:
            return
        mapped = f"::ffff:{self._pod}" if own.family == socket.AF_INET6 else str(self._pod)
        own.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        with contextlib.suppress(OSError):
            own.bind((mapped, 0))


@contextlib.contextmanager
def _duplicate(thread: int, descriptor: int) -> Iterator[socket.socket]:
    """The socket that another process has at `descriptor`."""
    process = os.pidfd_open(process_table.process_of(thread))
    try:
        own = socket.socket(fileno=linux.get_descriptor(process, descriptor))
    finally:
        os.close(process)
    with own:
        yield own
