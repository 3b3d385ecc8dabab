"""Runs one task for each accepted socket, and bounds their number."""

import resource
import socket
from collections.abc import Callable, Coroutine
from typing import Any

from podling.aiokit.relay.tcp import reset_on_close
from podling.aiokit.tasks import TaskSet, contain

CONNECTIONS_MAX = 10_000


class Connections:
    """The tasks of one kind of connection."""

    def __init__(self, owner: str) -> None:
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._most = min(CONNECTIONS_MAX, descriptors // 16)
        self._tasks = TaskSet(owner, contain)

    def serve(self, accepted: socket.socket, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run `work`, and then reset the connection unless `work` has detached or closed it."""

        def end(_task: object = None) -> None:
            reset_on_close(accepted)
            accepted.close()

        if len(self._tasks) >= self._most:
            end()
        else:
            accepted.setblocking(False)
            self._tasks.spawn(work(), name="connection").add_done_callback(end)

    async def close(self) -> None:
        await self._tasks.close()


def taken(accepted: socket.socket) -> socket.socket:
    """Return the same connection as a socket that outlives the task of `Connections.serve`."""
    return socket.socket(accepted.family, accepted.type, accepted.proto, accepted.detach())
