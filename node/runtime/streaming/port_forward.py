"""Port forwarding from a client's connection to the ports of a pod.

SPDY/3.1    `portforward.k8s.io`: for each connection two streams with one `requestid`, of the
            `streamtype` error and data, and the `port`
WebSocket   `v4.channel.k8s.io`: for each port of the query two channels, data and error, and
            each begins with the port's number (16 bits, little-endian)
"""

import asyncio
import contextlib
import struct
from collections.abc import Awaitable, Callable, Sequence

from aiohttp import web

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.web import web_socket_input
from podling.node.runtime.streaming.pod_ports import PodPorts
from podling.node.runtime.streaming.spdy_connection import SpdyConnection, SpdyStream
from podling.traffic import http_upgrade
from podling.traffic.http_upgrade import LINGER_SECONDS, Connection

SPDY_PROTOCOLS = ("portforward.k8s.io",)
WEB_SOCKET_PROTOCOLS = ("v4.channel.k8s.io",)
CLOSE = b"\xff"
"""The signal of `v5.channel.k8s.io` that ends the input of the channel in its second byte."""
PIECE = 32 << 10
CLOSE_SECONDS = 1.0
"""Seconds for a pod to close a connection whose client has left, as in containerd."""

Write = Callable[[bytes], Awaitable[None]]


class SpdyForwarding:
    """Forwards to the ports of one pod until the client is gone."""

    def __init__(self, pod: PodPorts) -> None:
        self._pod = pod
        self._errors: dict[str, SpdyStream] = {}
        """The error streams whose data stream has not arrived yet, by request ID."""
        self._tasks = TaskSet("port-forward", contain)
        self._forwards: set[asyncio.Task[None]] = set()

    async def serve(self, connection: Connection) -> None:
        try:
            await SpdyConnection(connection, self._opened).run()
            if self._forwards:  # They may still have the client's data to deliver.
                await asyncio.wait(self._forwards, timeout=LINGER_SECONDS)
        finally:
            await self._tasks.close()

    def _opened(self, stream: SpdyStream) -> None:
        request = stream.headers.get("requestid", "")
        if stream.headers.get("streamtype") == "error":
            self._errors[request] = stream
            return
        error = self._errors.pop(request, None)
        work = stream.abort() if error is None else self._forward(stream, error)
        forward = self._tasks.spawn(work, name="forward")
        self._forwards.add(forward)
        forward.add_done_callback(self._forwards.discard)

    async def _forward(self, data: SpdyStream, error: SpdyStream) -> None:
        port = data.headers.get("port", "")
        try:
            try:
                reader, writer = await self._pod.connect(port)
            except OSError as refused:
                await error.write(explain(port, self._pod.address, refused))
            else:
                await self._exchange(data, reader, writer)
            await data.close()
            await error.close()
        except OSError:
            return  # The client is gone.

    async def _exchange(
        self, data: SpdyStream, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        async with TaskSet("port-forward") as tasks:
            sending = tasks.spawn(_send(data, writer), name="to-pod")
            try:
                await copy(reader, data.write)
                if not reader.at_eof():  # The client has left, or has reset the stream.
                    discarding = tasks.spawn(copy(reader, _discard), name="from-pod")
                    await asyncio.wait((sending,), timeout=LINGER_SECONDS)
                    await asyncio.wait((discarding,), timeout=CLOSE_SECONDS)
            finally:
                writer.close()


async def serve_web_socket(
    socket: web.WebSocketResponse, pod: PodPorts, ports: Sequence[int]
) -> None:
    """Forward all the ports over a WebSocket, until the client or every connection has ended."""

    def write(channel: int) -> Write:
        async def send(data: bytes) -> None:
            with contextlib.suppress(OSError):  # What the client has sent is still delivered.
                await socket.send_bytes(bytes((channel,)) + data)

        return send

    writers: dict[int, asyncio.StreamWriter] = {}
    try:
        async with TaskSet("port-forward") as tasks:
            copies = []
            for number, port in enumerate(ports):
                data, error = write(2 * number), write(2 * number + 1)
                for announce in (data, error):
                    await announce(struct.pack("<H", port))
                try:
                    reader, writers[2 * number] = await pod.connect(str(port))
                except OSError as refused:
                    await error(explain(str(port), pod.address, refused))
                else:
                    copies.append(tasks.spawn(copy(reader, data), name="from-pod"))
            typing = tasks.spawn(_receive(socket, writers), name="to-pod")
            if copies:
                everything = tasks.spawn(_all(copies), name="all")
                await asyncio.wait((typing, everything), return_when=asyncio.FIRST_COMPLETED)
                await asyncio.wait((everything,), timeout=CLOSE_SECONDS)
    finally:
        for writer in writers.values():
            writer.close()
    await socket.close()


def explain(port: str, address: str, error: OSError) -> bytes:
    reason = error.strerror or str(error) or "no answer"
    return f"cannot connect to port {port} of the pod at {address}: {reason}".encode()


async def copy(reader: asyncio.StreamReader, write: Write) -> None:
    """Copy data from `reader` to `write` until either side ends."""
    try:
        while data := await reader.read(PIECE):
            await write(data)
    except OSError:
        return


async def _discard(_data: bytes) -> None:
    """Do nothing."""


async def _send(data: SpdyStream, writer: asyncio.StreamWriter) -> None:
    try:
        while piece := await data.read():
            await http_upgrade.send(writer, piece)
        http_upgrade.finish_sending(writer)
    except OSError:
        return


async def _receive(socket: web.WebSocketResponse, writers: dict[int, asyncio.StreamWriter]) -> None:
    async for data in web_socket_input.messages(socket):
        if data[:1] == CLOSE and len(data) == 2 and data[1] in writers:
            http_upgrade.finish_sending(writers[data[1]])
        writer = writers.get(data[0]) if data else None
        if writer is None or writer.is_closing():
            continue
        try:
            await http_upgrade.send(writer, data[1:])
        except OSError:
            writer.close()
    for writer in writers.values():
        http_upgrade.finish_sending(writer)


async def _all(tasks: list[asyncio.Task[None]]) -> None:
    await asyncio.wait(tasks)
