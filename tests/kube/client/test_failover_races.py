"""A failover can happen at any moment while a stream opens."""

import asyncio
from contextlib import AsyncExitStack, suppress

import pytest

from podling.kube.client.http_transport import HttpTransport, HttpTransportConfig
from podling.kube.client.transport import HttpRequest, TransportError

HEADERS = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
PATIENCE = 20


async def pass_turns(count):
    for _ in range(count):
        await asyncio.sleep(0)


@pytest.mark.parametrize("turns", range(-4, 4))
async def test_a_stream_ends_or_moves_if_its_headers_arrive_during_a_failover(turns):
    """The failover begins `turns` iterations of the event loop after the headers are sent."""
    first_watch = asyncio.get_running_loop().create_future()

    async def serve(reader, writer):
        stack.callback(writer.close)
        if b"/watch" not in await reader.readline():
            return
        if first_watch.done():
            writer.write(HEADERS + b"5\r\nmoved\r\n")
        else:
            first_watch.set_result(writer)

    async def answer():
        writer = await first_watch
        await pass_turns(-turns)
        writer.write(HEADERS)

    async def fail_over():
        await first_watch
        await pass_turns(turns)
        with pytest.raises(TransportError):
            await transport.request(HttpRequest("GET", "/silent"), timeout=0)

    async def watch():
        stream = await transport.stream(HttpRequest("GET", "/watch"), timeout=2 * PATIENCE)
        stack.push_async_callback(stream.close)
        with suppress(TransportError):
            assert await anext(stream) == b"moved"

    async with await asyncio.start_server(serve, "127.0.0.1") as server, AsyncExitStack() as stack:
        endpoint = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        transport = HttpTransport([endpoint], None, HttpTransportConfig(probe_interval=3600))
        stack.push_async_callback(transport.close)
        await asyncio.wait_for(asyncio.gather(answer(), fail_over(), watch()), PATIENCE)
