"""Lets a container see the node's changes through the overlays of its copy-on-write mounts.

An overlay caches each lookup, so it would miss a file that is created, replaced or deleted below
it. Reconfiguring a file system drops its unused cache entries, even if no option changes. Only the
child that mounts an overlay can open it for that, so it sends the descriptor to the shim.
"""

import asyncio
import contextlib
import os
import socket
import struct
from typing import Final

from podling.node.runtime.shim import linux

INTERVAL: Final = 0.05
"""The seconds for which a lookup stays cached."""
_FSCONFIG: Final = 431
_FSPICK: Final = 433
_FSPICK_CLOEXEC_EMPTY_PATH: Final = 0x1 | 0x8
_FSCONFIG_CMD_RECONFIGURE: Final = 7


class LiveOverlays:
    """The overlays of one container. The shim creates this before it forks."""

    def __init__(self) -> None:
        kind = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
        self._receiver, self.sender = socket.socketpair(type=kind)
        self._contexts: list[int] = []

    def add(self, mount: int) -> None:
        """In the child, hand over the overlay behind a descriptor. Raises OSError."""
        context = linux.syscall(_FSPICK, mount, b"", _FSPICK_CLOEXEC_EMPTY_PATH)
        _drop_cache(context)  # A kernel that refuses this must not show stale files.
        rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", context))
        self.sender.sendmsg([b"o"], [rights])

    def refresh_until(self, ended: asyncio.Event) -> None:
        """In the shim, once the child has made its mounts, keep them current."""
        with self._receiver, self.sender, contextlib.suppress(BlockingIOError):
            while True:
                self._contexts += socket.recv_fds(self._receiver, 1, 1)[1]
        self._refresh(ended)

    def _refresh(self, ended: asyncio.Event) -> None:
        if ended.is_set() or not self._contexts:
            for context in self._contexts:
                os.close(context)
            return
        for context in self._contexts:
            with contextlib.suppress(OSError):
                _drop_cache(context)
        asyncio.get_running_loop().call_later(INTERVAL, self._refresh, ended)


def _drop_cache(context: int) -> None:
    linux.syscall(_FSCONFIG, context, _FSCONFIG_CMD_RECONFIGURE, 0, 0, 0)
