"""The machine agent's HTTP routes for copying and moving volumes.

`operate.volumes.replication.messages` describes the requests. The work is done in threads and other
processes, because this event loop forwards the API's traffic.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from functools import cached_property, partial
from typing import Final

import msgspec
from aiohttp import web

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.errors import LauncherError
from podling.cluster.identity.credentials import MACHINES, MASTERS
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.state import cluster_file
from podling.controlplane.controllers.storage.copies.disks import Arrival, Order
from podling.controlplane.controllers.storage.copies.needs import Needs
from podling.operate.volumes import restore_uploads
from podling.operate.volumes.agent.receivers import Receivers
from podling.operate.volumes.agent.senders import Senders
from podling.operate.volumes.capture import writers
from podling.operate.volumes.replication import (
    arriving,
    directories,
    messages,
    store,
)
from podling.operate.volumes.replication.messages import (
    Adoption,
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

RECOVERY_SECONDS: Final = 3600.0

type _Say = Callable[[object], None]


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
        self._receivers = Receivers(layout)
        self._tasks = TaskSet("disks")

    @cached_property
    def _node(self) -> str:
        return f"node-{membership.entry(cluster_file.load(self._layout.cluster_file)).name}"

    def routes(self) -> list[web.RouteDef]:
        orders = "examine|adopt|receive|send|stop-following|arrive|drop-copy|drop-directory"
        return [
            web.post("/v1/disk", self._look),
            web.post(f"/v1/disk/{{order:{orders}}}", self._order),
            web.get("/v1/copies/{token}", self._describe, allow_head=False),
            web.put("/v1/copies/{token}", self._changes),
        ]

    async def start(self) -> None:
        writers.raise_file_limit()
        self._tasks.spawn(self._keep_recovering(), name="recover")

    def stop_following(self) -> None:
        """End the requests that would otherwise stay open, and delay the server's shutdown."""
        self._receivers.following.end(self._receivers.following.orders)

    async def stop(self) -> None:
        await self._tasks.close()
        await self._senders.close()
        await self._receivers.close()

    async def _look(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        folders = msgspec.json.decode(await request.read() or b"null", type=list[str] | None)
        disk = await in_own_thread(partial(directories.look, self._layout, self._node, folders))
        orders = self._senders.following.orders.values()
        following = {each.folder: order for order in orders for each in order.sources}
        disk = msgspec.structs.replace(
            disk,
            sizes={each: size for each, size in self._senders.sizes.items() if each in disk.owned},
            following={each: order for each, order in following.items() if each in disk.owned},
        )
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

    async def _carry_out(self, order: str, body: bytes, say: _Say) -> object:
        layout, decode = self._layout, partial(msgspec.json.decode, body)
        directory, copy = self._senders.following, self._receivers.following
        match order:
            case "examine":
                # This loads the kubelet's code, which only a move needs.
                from podling.operate.volumes.agent import pod_needs

                return await pod_needs.examine(layout, self._node, decode(type=Needs))
            case "receive":
                with copy.ended(messages.names_in(ordered := decode(type=Order))):
                    return await self._receive(ordered, say)
            case "send":
                with directory.ended(messages.names_in((dispatch := decode(type=Dispatch)).order)):
                    return await self._senders.send(dispatch)
            case "stop-following":
                directory.end([messages.name_of(decode(type=str))])
            case "arrive":
                names = [messages.name_of((arrival := decode(type=Arrival)).folder)]
                with copy.ended(names), directory.ended(names):
                    return await in_own_thread(partial(arriving.arrive, layout, arrival))
            case "adopt":
                with directory.ended([messages.name_of((new := decode(type=Adoption)).folder)]):
                    adopt = partial(directories.adopt, layout, new.folder, new.identity)
                    await in_own_thread(adopt)
            case "drop-copy":
                with copy.ended([(held := decode(type=CopyDrop)).name]):
                    drop = partial(arriving.drop, layout, held.name, held.replica)
                    await in_own_thread(partial(drop, sets_aside=held.sets_aside))
            case _:
                with directory.ended(
                    [messages.name_of((old := decode(type=DirectoryDrop)).folder)]
                ):
                    remove = partial(directories.drop, layout, old.folder, old.mark)
                    await in_own_thread(partial(remove, sets_aside=old.sets_aside))
        return None

    async def _receive(self, order: Order, say: _Say) -> object:
        def announce(ticket: Ticket) -> None:
            with contextlib.suppress(asyncio.QueueShutDown):
                say(Reply(ticket))

        return await self._receivers.receive(order, announce)

    async def _describe(self, request: web.Request) -> web.Response:
        groups, token = self._authorize(request, MACHINES), request.match_info["token"]
        # The body is sent after this returns, so the request's deadline does not limit it.
        return web.Response(body=self._receivers.describe(token, groups))

    async def _changes(self, request: web.Request) -> web.Response:
        groups, token = self._authorize(request, MACHINES), request.match_info["token"]
        request[DEADLINE].reschedule(None)
        if await self._receivers.pass_on(token, groups, request.content) and request.transport:
            request.transport.abort()  # Its sender reads no answer, and learns of the end by this.
        return web.json_response({})

    async def _keep_recovering(self) -> None:
        while True:
            await in_own_thread(partial(store.recover, self._layout))
            await in_own_thread(restore_uploads.remove, self._layout)
            await asyncio.sleep(RECOVERY_SECONDS)
