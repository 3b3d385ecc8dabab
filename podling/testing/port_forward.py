"""Forwards a local port to a pod through the API server, from a thread of the test's process."""

import asyncio
import contextlib
import socket
import threading
from collections.abc import Iterator

import aiohttp

from podling.aiokit.tasks import TaskSet
from podling.cluster.admin_client import AdminClient

PROTOCOL = "v4.channel.k8s.io"
DATA = b"\0"
"""The channel of the forwarded bytes. The first message on each channel only names the port."""
PIECE = 32 << 10


@contextlib.contextmanager
def forwarding(api: AdminClient, path: str) -> Iterator[int]:
    """Yield a port on 127.0.0.1 whose connections go to `path`, a pod's `portforward`."""
    stopping = asyncio.Event()
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        contextlib.closing(asyncio.new_event_loop()) as loop,
    ):
        serving = _serve(listener, api, path, stopping)
        thread = threading.Thread(target=loop.run_until_complete, args=(serving,), daemon=True)
        port = listener.getsockname()[1]
        thread.start()
        try:
            yield port
        finally:
            loop.call_soon_threadsafe(stopping.set)
            thread.join()


async def _serve(
    listener: socket.socket, api: AdminClient, path: str, stopping: asyncio.Event
) -> None:
    connector = aiohttp.TCPConnector(ssl=api.tls, limit=0)
    async with aiohttp.ClientSession(connector=connector) as session, TaskSet("forward") as tasks:

        def accepted(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            tasks.spawn(_relay(session, api.url + path, reader, writer), name="connection")

        with contextlib.closing(await asyncio.start_server(accepted, sock=listener)):
            await stopping.wait()


async def _relay(
    session: aiohttp.ClientSession,
    url: str,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        async with session.ws_connect(url, protocols=[PROTOCOL]) as pod, TaskSet("relay") as tasks:
            tasks.spawn(_send(reader, pod), name="send")
            named: set[bytes] = set()
            async for message in pod:
                if message.type is not aiohttp.WSMsgType.BINARY:
                    return
                channel, data = message.data[:1], message.data[1:]
                if channel not in named:
                    named.add(channel)
                elif channel == DATA:
                    writer.write(data)
                    await writer.drain()
                else:
                    raise OSError(f"the port-forward failed: {data.decode(errors='replace')}")


async def _send(reader: asyncio.StreamReader, pod: aiohttp.ClientWebSocketResponse) -> None:
    with contextlib.suppress(ConnectionError):
        while piece := await reader.read(PIECE):
            await pod.send_bytes(DATA + piece)
    await pod.close()
