"""Runs the threads with which the machine agent stores other machines' changes.

Each thread reads its changes from a socket, into which the event loop forwards their upload.
"""

import asyncio
import contextlib
import itertools
import logging
import socket
from collections.abc import AsyncIterator, Callable, Collection
from dataclasses import dataclass
from functools import partial
from typing import Final

from aiohttp import StreamReader
from aiohttp.http_exceptions import HttpProcessingError

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.controlplane.controllers.storage.copies.disks import Order
from podling.kube.objects.volume_state import Version
from podling.operate.volumes import changes, records
from podling.operate.volumes.agent.following import Following
from podling.operate.volumes.changes import Describe
from podling.operate.volumes.replication import receiving
from podling.operate.volumes.replication.messages import Ticket

log = logging.getLogger(__name__)

CHUNK: Final = 1 << 18
type _Versions = dict[str, Version]


@dataclass(slots=True)
class _Transfer:
    """A transfer that the controller has announced."""

    order: Order
    owner: str
    """The group in the client certificate of the only machine that may send the changes."""
    link: socket.socket
    first: asyncio.Future[_Versions]
    """The versions of the first commit."""
    uploads: TaskSet


class Receivers:
    """Call `close` after use."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._awaited: dict[str, _Transfer] = {}
        self._tasks = TaskSet("receivers")
        self.following = Following()

    async def close(self) -> None:
        await self._tasks.close()

    async def receive(self, order: Order, announce: Callable[[Ticket], None]) -> _Versions:
        """Announce a ticket, and return the versions of its first commit.

        Raises OSError, ValueError and LauncherError.
        """
        owner, token = self._owner(order), ids.random_word(24)
        link, far_end = socket.socketpair()
        link.setblocking(False)
        first = asyncio.get_running_loop().create_future()
        transfer = self._awaited[token] = _Transfer(order, owner, link, first, TaskSet("upload"))
        task = self._tasks.spawn(self._run(transfer, token, far_end, announce), name="receive")
        try:
            versions: _Versions = await first
        except asyncio.CancelledError:
            _cut_off(link)
            raise
        if order.interval and not task.done():
            self.following.add(order, partial(_cut_off, link))
        return versions

    def describe(self, token: str, groups: Collection[str]) -> AsyncIterator[bytes]:
        """Return the records of all that the copies of a transfer have."""
        link, loop = self._allowed(token, groups).link, asyncio.get_running_loop()

        async def read(own: socket.socket) -> AsyncIterator[bytes]:
            with own:
                await loop.sock_sendall(own, records.encode(Describe()))
                while data := await loop.sock_recv(own, CHUNK):
                    yield data

        return read(link.dup())

    async def pass_on(self, token: str, groups: Collection[str], body: StreamReader) -> bool:
        """Forward an upload to its thread. Return whether the transfer has ended before that."""
        transfer = self._allowed(token, groups)
        del self._awaited[token]

        async def forward() -> None:
            # The thread reports errors to the controller.
            with contextlib.suppress(OSError, HttpProcessingError):
                while data := await body.readany():
                    await asyncio.get_running_loop().sock_sendall(transfer.link, data)

        try:
            await asyncio.wait([transfer.uploads.spawn(forward(), name="forward")])
        finally:
            _cut_off(transfer.link)
        return bool(transfer.order.interval) and not body.is_eof()

    async def _run(
        self,
        transfer: _Transfer,
        token: str,
        far_end: socket.socket,
        announce: Callable[[Ticket], None],
    ) -> None:
        call, order = asyncio.get_running_loop().call_soon_threadsafe, transfer.order

        def answer(versions: _Versions) -> None:
            if not transfer.first.done():
                transfer.first.set_result(versions)

        def work() -> _Versions:
            with (
                far_end,
                far_end.makefile("rb", CHUNK) as stream,
                receiving.opened(self._layout, order, token) as opened,
            ):
                call(announce, opened.ticket)
                incoming = changes.decode(stream.read)
                if isinstance(first := next(incoming, None), Describe):
                    _describe(opened, far_end)
                elif first is not None:
                    incoming = itertools.chain([first], incoming)
                versions = opened.commit_next(incoming)
                if not order.interval:
                    return versions
                call(answer, versions)
                while self._owner(order) == transfer.owner:
                    opened.commit_next(incoming)
                raise OSError("the machine that has the volume was replaced")

        with transfer.link:
            try:
                answer(await in_own_thread(work))
            except (OSError, ValueError, LauncherError) as error:
                if not transfer.first.done():
                    transfer.first.set_exception(error)
                elif not isinstance(error, receiving.CutOff):
                    log.warning("stopped storing %s: %s", order.sources[0].folder, error)
            finally:
                transfer.first.cancel()
                self._awaited.pop(token, None)
                self.following.remove(order)
                await transfer.uploads.close()

    def _owner(self, order: Order) -> str:
        return MACHINE_UID + roster.load(self._layout).named(order.owner.removeprefix("node-")).uid

    def _allowed(self, token: str, groups: Collection[str]) -> _Transfer:
        if token not in self._awaited or self._awaited[token].owner not in groups:
            raise PermissionError(
                "the controller has not asked the calling machine to send this copy"
            )
        return self._awaited[token]


def _describe(transfer: receiving.Transfer, far_end: socket.socket) -> None:
    try:
        with far_end.makefile("wb", CHUNK) as output:
            output.writelines(map(records.encode, transfer.describe()))
        far_end.shutdown(socket.SHUT_WR)
    except ConnectionError:
        raise receiving.CutOff("the transfer was cut off") from None


def _cut_off(link: socket.socket) -> None:
    """End a thread's input. It still stores what it has got."""
    with contextlib.suppress(OSError):
        link.shutdown(socket.SHUT_RDWR)
