"""What the gRPC server does on the wire with unusual calls, and to the calls beside them."""

import socket

import grpc
import grpc.aio
import pytest
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, DataReceived, StreamEnded, StreamReset

from podling.aiokit.rpc import framing
from tests.aiokit.rpc.frames import connected


@pytest.fixture
async def client(service):
    async with connected(service.port) as client:
        await client.fields(client.ask("/t/echo"))
        yield client


@pytest.mark.parametrize(
    ("count", "size", "code"),
    [
        (300, 1, "OK"),
        (1, 17_000, "RESOURCE_EXHAUSTED"),
        (1, 1 << 20, "RESOURCE_EXHAUSTED"),
        (3000, 100, "RESOURCE_EXHAUSTED"),
    ],
)
async def test_too_much_metadata_fails_only_its_call(grpcio, count, size, code) -> None:
    beside = grpcio.stream_stream("/t/echo")()
    await beside.write(b"1")
    assert await beside.read() == b"1"
    metadata = [(f"k{number}", "v" * size) for number in range(count)]

    assert (await grpcio.unary_unary("/t/echo")(b"", metadata=metadata).code()).name == code
    await beside.write(b"2")
    assert await beside.read() == b"2"
    assert await grpcio.unary_unary("/t/echo")(b"3") == b"3"


async def test_headers_beyond_all_measure_end_the_connection_with_goaway(client) -> None:
    client.ask("/t/echo", *[("k", "v" * 4000)] * 600)
    await client.event(0, ConnectionTerminated)


@pytest.mark.parametrize("value", ["9S ", " 9S", "9S   "])
async def test_spaces_around_a_value_are_stripped(client, grpcio, value) -> None:
    for _ in range(2):
        call = client.ask("/t/echo", ("grpc-timeout", value))
        assert (await client.fields(call))[b"grpc-status"] == b"0"
        assert await grpcio.unary_unary("/t/echo")(b"a", metadata=[("k", value)]) == b"a"


@pytest.mark.parametrize("authority", ["", "/run/store.sock"])
async def test_any_authority_is_accepted(service, client, authority) -> None:
    options = [("grpc.default_authority", authority)]
    async with grpc.aio.insecure_channel(service.address, options) as channel:
        for priority in ({"priority_weight": 5}, {}):
            call = client.ask("/t/echo", authority=authority, **priority)
            assert (await client.fields(call))[b"grpc-status"] == b"0"
            assert await channel.unary_unary("/t/echo")(b"a") == b"a"


@pytest.mark.parametrize(("path", "status"), [("/t/missing", b"12"), ("/t/flood", b"0")])
async def test_a_client_that_still_sends_is_reset_after_the_status(service, path, status) -> None:
    async with connected(service.port, window=1 << 30) as client:
        client.h2.increment_flow_control_window(1 << 30)
        call = client.ask(path, end=False)

        assert (await client.event(call, StreamReset)).error_code == ErrorCodes.NO_ERROR
        assert (await client.fields(call))[b"grpc-status"] == status


@pytest.mark.parametrize("path", ["/t/flood", "/t/large"])
async def test_a_deadline_resets_a_call_whose_window_is_full(service, path) -> None:
    async with connected(service.port, window=0) as client:
        call = client.ask(path, ("grpc-timeout", "20m"))
        assert (await client.event(call, StreamReset)).error_code == ErrorCodes.CANCEL


@pytest.mark.parametrize(
    ("encoding", "status"), [((), b"13"), (("identity",), b"13"), (("snappy",), b"12")]
)
async def test_a_compressed_message_needs_a_known_encoding(client, encoding, status) -> None:
    fields = [("grpc-encoding", each) for each in encoding]
    found = await client.fields(
        client.ask("/t/echo", *fields, body=b"\1" + framing.frame(b"a")[1:])
    )

    assert found[b"grpc-status"] == status
    assert (b"gzip" in found.get(b"grpc-accept-encoding", b"")) == (status == b"12")


@pytest.mark.parametrize("window", [1, 1 << 30], ids=["flow control", "the socket"])
async def test_a_small_response_overtakes_a_large_one(service, window) -> None:
    async with connected(service.port, window=1 << 30) as client:
        client.writer.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17
        )
        client.h2.increment_flow_control_window(window)
        large = client.ask("/t/large")
        await client.event(large, DataReceived)
        small = client.ask("/t/echo")
        while not any(isinstance(each, StreamEnded) for each in client.of(small)):
            client.h2.increment_flow_control_window(1 << 15)
            await client.read()

        assert sum(len(getattr(each, "data", b"")) for each in client.of(large)) < 3 << 20


async def test_an_idle_socket_is_probed(service, client) -> None:
    (connection,) = service.server.connections
    accepted = connection.transport.get_extra_info("socket")
    assert accepted.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
