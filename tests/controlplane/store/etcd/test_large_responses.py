"""Responses that are sent in pieces arrive whole, and cost little while nobody reads them."""

import contextlib
import random
import tracemalloc
from functools import partial

import grpc.aio
import pytest
from google.protobuf.wrappers_pb2 import BytesValue
from h2.events import DataReceived

from podling.aiokit.rpc import framing, listeners
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.server import RpcServer
from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd.large_responses import Field, LargeResponse, ResponseBudget
from podling.controlplane.store.pacing import PER_ITERATION, Pacer
from tests.aiokit.rpc.frames import connected
from tests.controlplane.store.etcd.clients import OPTIONS, Client
from tests.controlplane.store.simulated import iterations
from tests.waiting import until

ALL = {"key": b"k", "range_end": b"l"}
SIZES = [50_000, 0, *[3000] * 100, 200_000, 40_000, 5]
VALUES = {b"k%03d" % n: random.Random(n).randbytes(size) for n, size in enumerate(SIZES)}
VALUES[b"k" * 40_000] = b"of a long key"


@pytest.fixture
async def server(members):
    (server,) = await members.start(1, listen=True)
    await server.store.lease_grant(rq.LeaseGrantRequest(3600, 7))
    await server.store.txn(rq.TxnRequest((), [rq.PutRequest(*each, 7) for each in VALUES.items()]))
    return server


@pytest.fixture
async def client(members, server):
    async with grpc.aio.insecure_channel(members.endpoints, options=OPTIONS) as channel:
        yield Client(channel)


def are_whole(kvs):
    found = [(kv.key, kv.value, kv.mod_revision, kv.lease) for kv in kvs]
    return found == [(*each, 2, 7) for each in VALUES.items()]


@pytest.mark.parametrize("budget", [0, 100_000, 1 << 30])
async def test_every_large_response_is_whole_whatever_the_budget(server, client, budget):
    server.listener.budget.responses.free = budget
    watch = await client.watching(**ALL, prev_kv=True, watch_id=5)
    await watch.call.read()

    found = await client.kv.Range(rpc_pb2.RangeRequest(**ALL))
    assert are_whole(found.kvs)
    assert (found.count, found.header.revision) == (len(VALUES), 2)
    assert (await client.kv.Range(rpc_pb2.RangeRequest(**ALL, limit=1))).more
    keys = await client.kv.Range(rpc_pb2.RangeRequest(**ALL, keys_only=True))
    assert [(kv.key, kv.value) for kv in keys.kvs] == [(key, b"") for key in VALUES]
    lease = await client.lease.LeaseTimeToLive(rpc_pb2.LeaseTimeToLiveRequest(ID=7, keys=True))
    assert lease.keys == list(VALUES)

    nested = {"success": [{"request_delete_range": {**ALL, "prev_kv": True}}]}
    operations = [{"request_range": ALL}, {"request_txn": nested}, {"request_put": {"key": b"a"}}]
    read, inner, put = (await client.kv.Txn(rpc_pb2.TxnRequest(success=operations))).responses
    assert are_whole(read.response_range.kvs)
    assert inner.response_txn.succeeded
    assert are_whole(inner.response_txn.responses[0].response_delete_range.prev_kvs)
    assert put.response_put.header.revision == 3

    deleted = await watch.call.read()
    assert are_whole(each.prev_kv for each in deleted.events)
    assert (deleted.watch_id, {each.type for each in deleted.events}) == (5, {1})
    request = rpc_pb2.PutRequest(key=b"a", value=bytes(99_000), prev_kv=True)
    await client.kv.Put(request)
    assert (await client.kv.Put(request)).prev_kv.value == request.value
    await until(lambda: server.listener.budget.responses.free == budget, "the memory is free")


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("KV/Range", rpc_pb2.RangeRequest(**ALL)),
        ("KV/Txn", rpc_pb2.TxnRequest(success=[{"request_range": ALL}])),
        ("Watch/Watch", rpc_pb2.WatchRequest(create_request={**ALL, "start_revision": 1})),
    ],
    ids=["range", "txn", "watch"],
)
async def test_unread_responses_cost_little_and_hold_up_nobody(server, client, path, message):
    server.listener.budget.responses.free = 500_000
    body = framing.frame(message.SerializeToString())
    async with connected(server.listener.port, window=100) as lazy:
        tracemalloc.start()
        try:
            for _ in range(20):
                lazy.ask(f"/etcdserverpb.{path}", body=body)
            while sum(len(getattr(each, "data", b"")) for each in lazy.events) < 20 * 100:
                await lazy.read()
            used, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()

        assert used < 4_000_000
        assert are_whole((await client.kv.Range(rpc_pb2.RangeRequest(**ALL))).kvs)
    await until(lambda: server.listener.budget.responses.free == 500_000, "the memory is free")


@contextlib.asynccontextmanager
async def calling(handler, window=65535):
    """Yield a client whose stream 1 is a call of that handler."""
    server = RpcServer({"/a/b": handler}, RpcLimits(1000, unsent=1000))
    sockets = listeners.bind("127.0.0.1:0")
    server.listen(sockets, None)
    server.start()
    try:
        async with connected(sockets[0].getsockname()[1], window) as client:
            client.ask("/a/b")
            yield client
    finally:
        await server.stop(0)


async def received(client):
    assert (await client.fields(1))[b"grpc-status"] == b"0"
    return b"".join(getattr(each, "data", b"") for each in client.of(1))


def counted(encoded, data):
    encoded.append(data)
    return data


async def test_fields_of_any_length_are_encoded_as_protobuf_does():
    values = [bytes(size) for size in (1, 127, 128, 129, 255, 256, 16_383, 16_384)]
    expected = b"".join(BytesValue(value=each).SerializeToString() for each in values)

    async def handler(call):
        pieces = [Field(1, [each[:1], each[1:]]) for each in values]
        assert await LargeResponse(ResponseBudget(0), Pacer()).send(pieces, call) == len(expected)

    async with calling(handler) as client:
        assert await received(client) == framing.frame(expected)


@pytest.mark.parametrize(("free", "again"), [(6, b""), (5, b"cc"), (2, b"bbcc"), (0, b"aabbcc")])
async def test_only_the_pieces_beyond_the_budget_are_encoded_twice(free, again):
    budget = ResponseBudget(free)
    encoded = []

    async def handler(call):
        pieces = [partial(counted, encoded, each) for each in (b"aa", b"bb", b"cc")]
        await LargeResponse(budget, Pacer()).send([b"<", *pieces, b">"], call)

    async with calling(handler) as client:
        assert await received(client) == framing.frame(b"<aabbcc>")
    assert (b"".join(encoded), budget.free) == (b"aabbcc" + again, free)


@pytest.mark.parametrize(("free", "left", "encodings"), [(50_000, 10_000, 2), (0, 0, 3)])
async def test_an_unread_response_holds_its_budget_and_encodes_nothing_ahead(free, left, encodings):
    budget = ResponseBudget(free)
    encoded = []

    async def handler(call):
        pieces = [partial(counted, encoded, bytes(20_000))] * 2
        await LargeResponse(budget, Pacer()).send(pieces, call)

    async with calling(handler, window=100) as client:
        await client.event(1, DataReceived)
        assert (budget.free, len(encoded)) == (left, encodings)
    assert budget.free == free


@pytest.mark.parametrize(
    ("pieces", "free", "room", "waits"),
    [
        ([b""] * 16 + [Field(1, [])], 0, 0, False),
        ([b""] * 17 + [Field(1, [])], 0, 0, True),
        ([lambda: b"a"], 1, 0, True),
        ([lambda: b"a"], 1, 1, False),
        ([lambda: b"a"], 0, 1, True),
    ],
)
async def test_each_encoding_and_all_but_the_first_fields_wait_for_a_turn(
    pieces, free, room, waits
):
    async def handler(call):
        pacer = Pacer()
        await pacer.turn(PER_ITERATION - room)
        sending = LargeResponse(ResponseBudget(free), pacer).send(pieces, call)
        assert bool(await iterations(sending)) == waits

    async with calling(handler) as client:
        await received(client)
