"""The gRPC client against grpcio's server, which members of earlier releases run."""

import socket

import grpc
import grpc.aio
import pytest

from podling.aiokit.rpc import client
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.framing import RpcError
from tests.ports import free_ports

LIMITS = RpcLimits(4 << 20)


async def echo(requests, context):
    await context.send_initial_metadata(context.invocation_metadata())
    async for request in requests:
        if not request:
            await context.abort(grpc.StatusCode.ABORTED, "100% leer ü", (("why", "so"),))
        yield request


@pytest.fixture
async def channel():
    methods = {"echo": grpc.stream_stream_rpc_method_handler(echo)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("t", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    async with client.connect(f"127.0.0.1:{port}", LIMITS) as channel:
        yield channel
    await server.stop(0)


async def test_metadata_and_messages_larger_than_the_window_go_both_ways(channel) -> None:
    call = channel.begin("/t/echo", [("from", "me")])
    assert ("from", "me") in await call.initial_metadata()
    for message in (b"a", bytes(3 << 20), b"b"):
        call.send(message)
        assert await call.receive() == message
    call.end()

    assert await call.receive() is None


async def test_an_error_has_its_status_text_and_metadata(channel) -> None:
    with pytest.raises(RpcError, match="ABORTED: 100% leer ü") as raised:
        await channel.ask("/t/echo", b"").receive()

    assert ("why", "so") in raised.value.metadata


async def test_a_call_on_a_closed_connection_fails(channel) -> None:
    channel.transport.close()
    await channel.closed.wait()

    with pytest.raises(RpcError, match="UNAVAILABLE: the connection was closed"):
        await channel.ask("/t/echo", b"a").initial_metadata()


async def test_a_closed_port_has_its_own_error() -> None:
    with pytest.raises(client.NotListening):
        async with client.connect(f"127.0.0.1:{free_ports(1)[0]}", LIMITS):
            pass


async def test_a_server_that_never_answers_is_given_up() -> None:
    with socket.create_server(("127.0.0.1", 0)) as paused:
        address = f"127.0.0.1:{paused.getsockname()[1]}"
        with pytest.raises(RpcError, match="UNAVAILABLE"):
            async with client.connect(address, RpcLimits(100, handshake=0.1)) as channel:
                await channel.ask("/t/echo", b"a").receive()
