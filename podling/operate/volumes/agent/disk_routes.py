"""The machine agent's HTTP routes for copying and moving volumes.

`operate.volumes.replication.messages` describes the requests. The work is done in threads and other
processes, because this event loop forwards the API's traffic.
"""

import asyncio
import contextlib
import socket
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Final

import msgspec
from aiohttp import web

from podling.aiokit.concurrency.own_threads import OwnThreads, in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.cluster.identity.credentials import MACHINE_UID, MACHINES, MASTERS
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.state import cluster_file
from podling.controlplane.controllers.storage.copies.disks import Arrival, Order
from podling.controlplane.controllers.storage.copies.needs import Needs
from podling.operate.volumes.agent.senders import Senders
from podling.operate.volumes.replication import (
    arriving,
    changes,
    directories,
    messages,
    receiving,
    store,
)
from podling.operate.volumes.replication.messages import (
    Adoption,
    Base,
    CopyDrop,
    DirectoryDrop,
    Dispatch,
    Reply,
    Ticket,
)

DEADLINE: Final = web.RequestKey("deadline", asyncio.Timeout)
"""The key under which an HTTP request stores its `asyncio.Timeout`, so that a handler with
long-running work can turn it off.
"""
SIGN_SECONDS: Final = 0.25
"""The seconds between the empty keep-alive lines that are sent while a request is being worked on.

If writing one fails, the caller has disconnected.
"""

type _Say = Callable[[object], None]


@dataclass(slots=True)
class _Awaited:
    """A transfer of a copy that the controller has announced, and for which this machine waits."""

    owner: str
    """The group in the client certificate that identifies the only machine which may send this
    copy.
    """
    write_end: socket.socket
    tasks: TaskSet = field(default_factory=lambda: TaskSet("copy"))


class DiskRoutes:
    def __init__(
        self,
        layout: Layout,
        authorize: Callable[[web.Request, str], set[str]],
        authorize_administrator: Callable[[web.Request], None],
    ) -> None:
        self._layout = layout
        self._authorize, self._authorize_administrator = authorize, authorize_administrator
        self._senders = Senders(layout)
        self._awaited: dict[str, _Awaited] = {}

    @cached_property
    def _node(self) -> str:
        return f"node-{membership.entry(cluster_file.load(self._layout.cluster_file)).name}"

    def routes(self) -> list[web.RouteDef]:
        orders = "examine|adopt|receive|send|arrive|drop-copy|drop-directory"
        return [
            web.post("/v1/disk", self._look),
            web.post(f"/v1/disk/{{order:{orders}}}", self._order),
            web.put("/v1/copies/{token}", self._changes),
        ]

    async def start(self) -> None:
        OwnThreads().submit(store.recover, self._layout)

    async def stop(self) -> None:
        await self._senders.close()

    async def _look(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        folders = msgspec.json.decode(await request.read() or b"null", type=list[str] | None)
        disk = await in_own_thread(partial(directories.look, self._layout, self._node, folders))
        return web.json_response(body=msgspec.json.encode(disk))

    async def _order(self, request: web.Request) -> web.StreamResponse:
        self._authorize_administrator(request)
        body, lines = await request.read(), asyncio.Queue[object]()
        request[DEADLINE].reschedule(None)
        if (connection := request.get_extra_info("socket")) is not None:
            with contextlib.suppress(OSError):  # A dead caller must not keep the lock.
                limit = int(messages.SILENCE_SECONDS * 1000)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, limit)

        async def work() -> None:
            try:
                result = await self._carry_out(request.match_info["order"], body, lines.put_nowait)
                lines.put_nowait(Reply(result))
            except (OSError, ValueError, LauncherError) as error:
                lines.put_nowait(messages.error_reply(error))
            finally:
                lines.shutdown()

        response = web.StreamResponse()
        with contextlib.suppress(ConnectionError, asyncio.QueueShutDown):
            await response.prepare(request)
            async with TaskSet("disk") as tasks:
                tasks.spawn(work(), name=request.match_info["order"])
                while True:
                    line = b""
                    with contextlib.suppress(TimeoutError):
                        async with asyncio.timeout(SIGN_SECONDS):
                            line = msgspec.json.encode(await lines.get())
                    await response.write(line + b"\n")
        return response

    def _carry_out(self, order: str, body: bytes, say: _Say) -> Awaitable[object]:
        layout, decode = self._layout, partial(msgspec.json.decode, body)
        match order:
            case "examine":
                # This loads the kubelet's code, which only a move needs.
                from podling.operate.volumes.agent import pod_needs

                return pod_needs.examine(layout, self._node, decode(type=Needs))
            case "receive":
                return self._receive(decode(type=Order), say)
            case "send":
                return self._senders.send(decode(type=Dispatch))
            case "arrive":
                return in_own_thread(partial(arriving.arrive, layout, decode(type=Arrival)))
            case "adopt":
                new = decode(type=Adoption)
                return in_own_thread(lambda: directories.adopt(layout, new.folder, new.identity))
            case "drop-copy":
                copy = decode(type=CopyDrop)
                return in_own_thread(
                    lambda: arriving.drop(
                        layout, copy.name, copy.replica, sets_aside=copy.sets_aside
                    )
                )
            case _:
                old = decode(type=DirectoryDrop)
                return in_own_thread(
                    lambda: directories.drop(
                        layout, old.folder, old.mark, sets_aside=old.sets_aside
                    )
                )

    async def _receive(self, order: Order, say: _Say) -> object:
        loop, token = asyncio.get_running_loop(), ids.random_word(24)
        owner = roster.load(self._layout).named(order.owner.removeprefix("node-"))
        write_end, read_end = socket.socketpair()

        def receive() -> object:
            with read_end, read_end.makefile("rb") as stream:

                def ask(bases: dict[str, Base]) -> Iterator[changes.Change]:
                    loop.call_soon_threadsafe(announce, Ticket(token, bases))
                    return changes.decode(stream.read)

                return receiving.receive(self._layout, order, token, ask)

        def announce(ticket: Ticket) -> None:
            with contextlib.suppress(asyncio.QueueShutDown):
                say(Reply(ticket))

        with write_end:
            write_end.setblocking(False)
            awaited = self._awaited[token] = _Awaited(MACHINE_UID + owner.uid, write_end)
            async with awaited.tasks:
                try:
                    return await in_own_thread(receive)
                finally:
                    self._awaited.pop(token, None)

    async def _changes(self, request: web.Request) -> web.Response:
        groups, token = self._authorize(request, MACHINES), request.match_info["token"]
        if token not in self._awaited or self._awaited[token].owner not in groups:
            raise PermissionError(
                "the controller has not asked the calling machine to send this copy"
            )
        awaited = self._awaited.pop(token)
        request[DEADLINE].reschedule(None)
        await asyncio.wait(
            [awaited.tasks.spawn(_pass_on(request, awaited.write_end), name="changes")]
        )
        return web.json_response({})


async def _pass_on(request: web.Request, write_end: socket.socket) -> None:
    """Forward the body of an upload to the thread that stores the copy.

    Errors are ignored here, because that thread reports them to the controller.
    """
    with contextlib.suppress(OSError):
        try:
            while data := await request.content.readany():
                await asyncio.get_running_loop().sock_sendall(write_end, data)
        finally:
            write_end.shutdown(socket.SHUT_WR)
