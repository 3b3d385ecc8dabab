"""What a listener makes of the frames of a call: callers, counters, limits and back pressure."""

import asyncio
import contextlib
import logging

import pytest
from h2.events import DataReceived, StreamEnded, StreamReset

from podling.aiokit.rpc import framing
from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from podling.controlplane.store.client_calls import ClientCalls
from podling.controlplane.store.etcd.admission import MAX_CALLS, MAX_STREAMS
from podling.controlplane.store.etcd.grpc_listener import GrpcListener, ListenerConfig, MemoryBudget
from tests.aiokit.rpc.frames import connected
from tests.controlplane.store.etcd.direct import watch
from tests.controlplane.store.simulated import require_users, said


@contextlib.asynccontextmanager
async def listening(store, *shared, window=65535, **settings):
    config = ListenerConfig("127.0.0.1:0", 1, 2, stop_grace=0, **settings)
    listener = GrpcListener(config, store, *shared)
    assert listener.port == 0
    await listener.start()
    try:
        async with connected(listener.port, window) as client:
            yield listener, client
    finally:
        await listener.stop()


def ask(client, path, request, *headers):
    body = framing.frame(request.SerializeToString())
    return client.ask(f"/etcdserverpb.{path}", *headers, body=body)


async def status(client, number):
    return int((await client.fields(number))[b"grpc-status"])


async def test_listeners_share_their_budget_and_count_every_byte_of_their_messages(member):
    await member.put(rq.PutRequest(b"b", bytes(33_000)))
    calls = ClientCalls()
    budget = MemoryBudget()
    size = 0
    for _ in range(2):
        async with listening(member, calls, budget) as (listener, client):
            assert listener.budget is budget
            for key in (b"a", b"b"):
                number = ask(client, "KV/Range", rpc_pb2.RangeRequest(key=key))
                assert await status(client, number) == 0
                size += sum(len(getattr(each, "data", b"")) for each in client.of(number)) - 5
    own = calls.methods["/etcdserverpb.KV/Range"]
    assert (own.started, own.succeeded, own.failures) == (4, 4, {})
    assert (calls.received_bytes, calls.sent_bytes) == (4 * 3, size)


@pytest.mark.parametrize("path", ["/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch"])
async def test_a_message_may_exceed_the_largest_request_by_half_a_megabyte(member, path):
    async with listening(member, max_request_bytes=1000) as (listener, client):
        largest = 1000 + (512 << 10)
        # The second is admitted, and then turns out to be cut short.
        for body in (framing.frame(b"\xff"), framing.prefix(largest)):
            assert await status(client, client.ask(path, body=body)) == 13
        assert await status(client, client.ask(path, body=framing.prefix(largest + 1))) == 8
        assert listener.calls.methods[path].failures == {"INTERNAL": 2, "RESOURCE_EXHAUSTED": 1}


async def test_a_token_comes_in_either_header_and_may_be_any_bytes(members, member):
    await members.upgraded()
    await member.auth.user_change_password("root", "secret", user=require_users(*members.servers))
    token = (await member.auth.authenticate("root", "secret")).token
    async with listening(member) as (_, client):
        for headers, code in [
            ({}, 3),
            ({"hasleader": "true"}, 3),
            ({"token": token, "authorization": "other"}, 0),
            ({"authorization": f"Bearer {token}"}, 0),
            ({"token": b"\xff"}, 16),
        ]:
            number = ask(client, "KV/Range", rpc_pb2.RangeRequest(key=b"a"), *headers.items())
            assert await status(client, number) == code, headers


async def test_only_the_value_true_requires_a_leader(members, member):
    await member.caught_up()
    await members.stop(members.servers[0])
    async with listening(member) as (_, client):
        for value, code in [("true", 14), ("false", 0)]:
            read = rpc_pb2.RangeRequest(key=b"a", serializable=True)
            assert await status(client, ask(client, "KV/Range", read, ("hasleader", value))) == code


async def test_a_stream_that_is_not_read_is_not_written_to(member):
    async with listening(member, window=100) as (listener, client):
        await client.event(ask(client, "Watch/Watch", watch(key=b"a")), DataReceived)
        for _ in range(6):
            await member.put(rq.PutRequest(b"a", bytes(20_000)))
            for _ in range(10):
                await asyncio.sleep(0)
        assert listener.calls.sent_bytes // 20_000 == 2


@pytest.mark.parametrize("store_stops", [False, True])
async def test_a_member_that_has_not_caught_up_never_begins_to_serve(
    members, member, caplog, store_stops
):
    caplog.set_level(logging.INFO)
    if store_stops:
        await members.stop(members.servers[0])
    listener = GrpcListener(ListenerConfig("127.0.0.1:0", 1, 2), member)
    await listener.start()
    if store_stops:
        await asyncio.sleep(0)
    await listener.stop()
    await member.caught_up()
    await asyncio.sleep(0)
    assert said(caplog, "etcd.grpc_listener") == []


async def test_one_connection_carries_more_streams_than_grpcs_usual_hundred(member):
    async with listening(member) as (_, client):
        for number in [ask(client, "Watch/Watch", watch(key=b"a")) for _ in range(110)]:
            assert isinstance(
                await client.event(number, DataReceived, StreamEnded, StreamReset), DataReceived
            )
        # There is room for all calls and streams that are admitted.
        assert client.h2.remote_settings.max_concurrent_streams == MAX_CALLS + MAX_STREAMS
        assert client.h2.remote_settings.initial_window_size == 32 << 10
