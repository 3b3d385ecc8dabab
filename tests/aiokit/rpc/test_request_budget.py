"""Large requests wait for memory, and no client keeps it from the others."""

import asyncio

import grpc
import pytest

from podling.aiokit.rpc import client, framing
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.framing import RpcError
from podling.aiokit.rpc.request_budget import Claim, RequestBudget
from tests.aiokit.rpc.service import LIMITS, Service, round_trips
from tests.waiting import until

SIZE = 200_000


@pytest.fixture
async def service():
    async with Service(RpcLimits(SIZE, window=32 << 10)) as service:
        service.server.budget = RequestBudget(8 * SIZE, patience=3600)
        yield service
    assert service.server.budget.used == 0


@pytest.mark.parametrize("compression", [None, grpc.Compression.Gzip])
async def test_a_client_waits_beyond_its_share_and_others_do_not(
    service, grpcio, ours, compression
):
    hold = grpcio.unary_unary("/t/hold")
    calls = [hold(bytes(SIZE), compression=compression) for _ in range(20)]
    await until(lambda: service.server.calls == 20 and service.waiting >= 2, "all have begun")

    assert await grpcio.unary_unary("/t/echo")(b"small") == b"small"
    assert await ours.ask("/t/echo", bytes(SIZE)).receive_only() == bytes(SIZE)
    assert service.waiting == 2
    service.proceed.set()
    assert await asyncio.gather(*calls) == [b"%d" % SIZE] * 20


async def test_a_waiting_request_stays_with_its_client(service, ours):
    calls = [ours.ask("/t/hold", bytes(SIZE)) for _ in range(3)]
    await round_trips(ours)

    assert ours.session.blocked_bytes(calls[-1]) > SIZE - (64 << 10)


async def test_a_stream_holds_memory_for_one_request_at_a_time(service, ours):
    call = ours.begin("/t/echo")
    for _ in range(10):
        call.send(bytes(SIZE))
        assert await call.receive() == bytes(SIZE)
    await until(lambda: not service.server.budget.used, "the memory is free")


@pytest.mark.parametrize("sent", [1, SIZE])
async def test_a_request_that_does_not_end_gives_way(service, ours, sent):
    service.server.budget = budget = RequestBudget(1, patience=0.01)
    stalled = ours.begin("/t/hold")
    stalled.write(framing.prefix(SIZE) + bytes(sent))
    await until(lambda: budget.used, "it has the memory")

    async with client.connect(service.address, LIMITS) as other:
        assert await other.ask("/t/echo", bytes(SIZE)).receive_only() == bytes(SIZE)
    with pytest.raises(RpcError, match="arrives too slowly"):
        await stalled.receive()


async def test_handlers_that_wait_for_later_requests_cause_no_deadlock(service, ours):
    service.server.budget.patience = 0.01
    for _ in range(5):
        ours.ask("/t/hold", bytes(SIZE))
    await until(lambda: service.waiting == 5, "all are served")


def test_connections_take_turns():
    budget = RequestBudget(1)
    claims = [Claim(connection, 1, lambda: None) for connection in "aaaabb"]
    for claim in claims:
        budget.add(claim)
    order = ""
    while claims:
        (claim,) = [each for each in claims if each.granted]
        order += claim.connection
        claims.remove(claim)
        budget.remove(claim)
    assert order == "aababa"
