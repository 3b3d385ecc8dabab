"""The gRPC server on real sockets, called by grpcio, by our client, and with damaged bytes."""

import asyncio
import contextlib
import random

import grpc
import grpc.aio
import h2.connection
import pytest

from podling.aiokit.rpc import client, framing
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.framing import RpcError
from tests.aiokit.rpc.service import LIMITS, Service, round_trips
from tests.waiting import until


@pytest.mark.parametrize("compression", list(grpc.Compression))
@pytest.mark.parametrize("size", [0, 3 << 20])
async def test_messages_up_to_the_limit_are_served(grpcio, size, compression) -> None:
    assert await grpcio.unary_unary("/t/echo")(bytes(size), compression=compression) == bytes(size)


async def test_a_larger_message_ends_only_its_call(grpcio) -> None:
    echo = grpcio.unary_unary("/t/echo")

    assert await echo(bytes((3 << 20) + 1)).code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert await echo(b"a") == b"a"


async def test_an_error_has_its_status_text_and_metadata(grpcio) -> None:
    call = grpcio.unary_unary("/t/refuse")("100% ü\r\nx: y".encode())

    assert await call.code() is grpc.StatusCode.NOT_FOUND
    assert await call.details() == "100% ü\r\nx: y"
    assert (await call.trailing_metadata())["why"] == "so"


async def test_a_bug_in_a_handler_is_logged_and_not_shown(grpcio, caplog) -> None:
    call = grpcio.unary_unary("/t/crash")(b"")

    assert await call.details() == "the call has failed in the server"
    await until(lambda: "secret" in caplog.text, "it is logged")


async def test_a_cancelled_call_cancels_its_handler(service, grpcio) -> None:
    call = grpcio.unary_unary("/t/wait")(b"")
    await until(lambda: service.waiting, "it has begun")
    call.cancel()

    await until(lambda: not service.waiting, "it has ended")


async def test_the_server_enforces_a_deadline_by_itself(service, ours) -> None:
    with pytest.raises(RpcError, match="DEADLINE_EXCEEDED"):
        await ours.ask("/t/wait", b"", [("grpc-timeout", "10m")]).receive()
    await until(lambda: not service.waiting, "the handler has ended")


@pytest.mark.parametrize("body", [b"", framing.frame(b"abc")[:-1], framing.frame(b"") * 2])
async def test_a_unary_method_takes_one_whole_message(ours, body) -> None:
    call = ours.begin("/t/refuse")
    call.write(body)
    call.end()

    with pytest.raises(RpcError, match="INTERNAL"):
        await call.receive()


async def test_a_client_that_does_not_read_holds_up_only_its_own_call(service, ours) -> None:
    call = ours.ask("/t/flood", b"")
    await round_trips(ours)

    assert service.sent <= 12
    assert len([each async for each in call]) == 100


async def test_a_handler_that_does_not_read_holds_up_only_its_own_call(service, ours) -> None:
    call = ours.begin("/t/wait")
    for _ in range(20):
        call.send(bytes(100_000))
    call.end()
    await round_trips(ours)

    assert call.full
    service.proceed.set()
    assert await call.receive_only() == b"20"


async def test_the_limit_of_calls_covers_all_connections() -> None:
    async with (
        Service(RpcLimits(100, calls=1)) as service,
        client.connect(service.address, LIMITS) as one,
        client.connect(service.address, LIMITS) as two,
    ):
        one.ask("/t/wait", b"")
        await until(lambda: service.waiting, "the first call has begun")
        with pytest.raises(RpcError, match="RESOURCE_EXHAUSTED"):
            await two.ask("/t/echo", b"").receive()


async def test_stopping_lets_calls_finish_and_takes_no_longer(service, ours) -> None:
    call = ours.ask("/t/wait", b"")
    await until(lambda: service.waiting, "it has begun")

    async def finish():
        await until(lambda: ours.session.closing, "the client is told to go away")
        service.proceed.set()
        return await call.receive_only()

    assert await asyncio.gather(service.server.stop(3600), finish()) == [None, b"1"]


@pytest.mark.parametrize("greets", [False, True])
async def test_a_silent_client_is_dropped(greets) -> None:
    limits = RpcLimits(100, handshake=0.05, keepalive=0.01, keepalive_timeout=0.01)
    async with Service(limits) as service:
        reader, writer = await asyncio.open_connection("127.0.0.1", service.port)
        writer.write(request_bytes() if greets else b"PRI")
        with contextlib.suppress(ConnectionError), contextlib.closing(writer):
            await reader.read()
        await until(lambda: not service.server.connections, "it is forgotten")


def request_bytes():
    caller = h2.connection.H2Connection()
    caller.initiate_connection()
    head = {":method": "POST", ":scheme": "http", ":path": "/t/echo", ":authority": "a"}
    head |= {"content-type": "application/grpc", "grpc-timeout": "9S", "grpc-encoding": "gzip"}
    for number in (1, 3):
        caller.send_headers(number, list(head.items()))
        caller.send_data(number, framing.frame(b"abc") * 2, end_stream=True)
    return caller.data_to_send()


@pytest.mark.ci
async def test_damaged_bytes_harm_no_other_connection(service, ours, caplog) -> None:
    rng, intact = random.Random(1), request_bytes()
    for _ in range(300):
        data = bytearray(intact)
        for _ in range(rng.randint(1, 3)):
            data[rng.randrange(70, len(data))] = rng.choice([0, 1, 255, rng.randrange(256)])
        reader, writer = await asyncio.open_connection("127.0.0.1", service.port)
        with contextlib.suppress(ConnectionError), contextlib.closing(writer):
            writer.write(data)
            writer.write_eof()
            await reader.read()

    await round_trips(ours)
    await until(lambda: len(service.server.connections) == 1, "the others are forgotten")
    assert [each.getMessage() for each in caplog.records if each.levelname == "ERROR"] == []
