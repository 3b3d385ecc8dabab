"""Relays one local connection through a WebSocket to a pod's `portforward` subresource."""

import asyncio
import contextlib
from typing import Final

import aiohttp

from podling.aiokit.concurrency.tasks import TaskSet

PROTOCOL: Final = "v4.channel.k8s.io"
DATA: Final = b"\0"
"""The channel of the forwarded bytes. The first message on each channel only names the port."""
END_OF_DATA: Final = b"\xff" + DATA
"""Passes on that the client has finished sending. It may still wait for an answer."""
PIECE: Final = 32 << 10


async def relay(
    pod: aiohttp.ClientWebSocketResponse, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Copy in both directions until the pod ends, or the client resets its connection.

    Raises OSError and aiohttp.ClientError.
    """
    async with TaskSet("relay") as tasks:
        tasks.spawn(_send(reader, pod), name="send")
        named: set[bytes] = set()
        async for message in pod:
            if message.type is not aiohttp.WSMsgType.BINARY:
                break
            channel, data = message.data[:1], message.data[1:]
            if channel not in named:
                named.add(channel)
            elif channel == DATA:
                writer.write(data)
                await writer.drain()
            else:
                raise OSError(data.decode(errors="replace"))
    if pod.close_code != aiohttp.WSCloseCode.OK:
        raise ConnectionResetError("the connection to the pod broke")


async def _send(reader: asyncio.StreamReader, pod: aiohttp.ClientWebSocketResponse) -> None:
    with contextlib.suppress(ConnectionError):
        while piece := await reader.read(PIECE):
            await pod.send_bytes(DATA + piece)
        await pod.send_bytes(END_OF_DATA)
        return
    await pod.close()
