"""Each field of etcd's messages is carried over, whether a response is whole or in pieces."""

from collections.abc import Iterator

import pytest

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd import messages
from podling.controlplane.store.etcd.large_responses import repeated
from podling.controlplane.store.key_values import Event, KeyValue, tombstone
from tests.controlplane.store.etcd.direct import sent

HEADER = {"cluster_id": 1, "member_id": 2, "raft_term": 3, "revision": 9}
SIZES = pytest.mark.parametrize("sizes", [[0], [1, 2], [9000] * 5, [40_000], [1, 2, 40_000, 0, 3]])


@pytest.fixture
def writer():
    return messages.ResponseWriter(1, 2, lambda: 3)


@pytest.mark.parametrize(
    ("name", "convert"),
    [
        ("RangeRequest", messages.range_request),
        ("PutRequest", messages.put_request),
        ("DeleteRangeRequest", messages.delete_range_request),
        ("WatchCreateRequest", messages.watch_create_request),
    ],
)
def test_each_field_of_a_request_sets_the_field_of_its_name(name, convert):
    kind = getattr(rpc_pb2, name)
    for field in kind.DESCRIPTOR.fields:
        value = {field.TYPE_BYTES: b"x", field.TYPE_BOOL: True}.get(field.type, 1)
        fields = {"key": b"k", field.name: {value} if field.name == "filters" else value}
        assert convert(kind(**fields)) == getattr(rq, name)(**fields)


def records(sizes):
    return [KeyValue(b"k%d" % n, b"v" * size, 4, 5, 6, 7) for n, size in enumerate(sizes)]


def operations(kvs):
    """Return each operation's name, its response, and the fields of its message."""
    shown, largest = [each._asdict() for each in kvs], max(kvs, key=lambda each: len(each.value))
    return [
        ("range", rq.RangeResponse(9, kvs, True, 77), {"kvs": shown, "more": True, "count": 77}),
        ("put", rq.PutResponse(9, largest), {"prev_kv": largest._asdict()}),
        ("put", rq.PutResponse(9, None), {}),
        ("delete_range", rq.DeleteRangeResponse(9, 8, kvs), {"deleted": 8, "prev_kvs": shown}),
    ]


def in_transaction(*parts):
    shown = [
        {f"response_{name}": {"header": {"revision": 9}, **fields}} for name, _, fields in parts
    ]
    response = rq.TxnResponse(9, True, [each[1] for each in parts])
    return "txn", response, {"succeeded": True, "responses": shown}


def assert_sent(response, kind, **fields):
    expected = kind(header=HEADER, **fields)
    assert isinstance(response, Iterator) == (expected.ByteSize() > 32 << 10)
    assert sent(kind, response) == expected


@SIZES
def test_the_response_to_an_operation_has_all_its_fields(writer, sizes):
    plain = operations(records(sizes))
    nested = [in_transaction(in_transaction(each), plain[2]) for each in plain]
    for name, response, fields in [*plain, *nested, in_transaction(*plain)]:
        kind = getattr(rpc_pb2, type(response).__name__)
        assert_sent(getattr(writer, name)(response), kind, **fields)


@SIZES
@pytest.mark.parametrize("deleted", [False, True])
def test_each_watcher_gets_all_fields_of_the_events(writer, sizes, deleted):
    events = [
        Event(tombstone(kv.key, 9), kv, True) if deleted else Event(kv, None, False)
        for kv in records(sizes)
    ]
    shown = [
        {"type": int(deleted), "kv": kv._asdict(), "prev_kv": previous and previous._asdict()}
        for kv, previous, _ in events
    ]
    for fields in ({"watch_id": 1}, {"watch_id": 2, "fragment": True}):
        response = writer.watch(rq.WatchResponse(9, events=events, **fields))
        assert_sent(response, rpc_pb2.WatchResponse, events=shown, **fields)


@pytest.mark.parametrize(
    "fields", [{"created": True}, {"canceled": True, "compact_revision": 4, "cancel_reason": "why"}]
)
def test_the_start_and_the_end_of_a_watch_are_sent(writer, fields):
    response = writer.watch(rq.WatchResponse(9, 1, **fields))
    assert_sent(response, rpc_pb2.WatchResponse, watch_id=1, **fields)


def test_thousands_of_leases_are_each_listed_once(writer):
    ids = list(range(1, 4002))
    found = sent(rpc_pb2.LeaseLeasesResponse, writer.leases(rq.LeaseLeasesResponse(9, ids)))
    assert (found.header.revision, [each.ID for each in found.leases]) == (9, ids)


def test_each_header_has_the_current_term_and_revision():
    states = [(1, 5), (2, 5), (2, 6)]
    writer = messages.ResponseWriter(1, 2, (term for term, _ in states).__next__)
    headers = [writer.keep_alive(rq.LeaseKeepAliveResponse(at, 1, 1)).header for _, at in states]
    assert [(each.raft_term, each.revision) for each in headers] == states


def test_small_items_fill_their_pieces_and_a_large_one_stands_alone():
    pieces = repeated([33, 16, 16, 1, 32, 33, 34, 31, 1], lambda kib: kib << 10, list, str)
    found = [each() if callable(each) else each for each in pieces]
    assert found == ["33", [16, 16], [1], [32], "33", "34", [31, 1]]
