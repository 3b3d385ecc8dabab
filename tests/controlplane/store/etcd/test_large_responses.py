"""Responses that are sent in pieces arrive whole, and cost little while nobody reads them."""

import random
import tracemalloc

import grpc.aio
import pytest

from podling.aiokit.rpc import framing
from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from tests.aiokit.rpc.frames import connected
from tests.controlplane.store.etcd.clients import OPTIONS, Client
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
