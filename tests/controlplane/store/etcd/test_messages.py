"""Each field of etcd's messages is carried over, whether a response is whole or in pieces."""

import sys
from collections.abc import Iterator

import pytest

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd import messages
from podling.controlplane.store.etcd.large_responses import Field, repeated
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


@pytest.mark.parametrize(
    ("target", "field", "operand"),
    [
        ("VERSION", "version", 1),
        ("CREATE", "create_revision", 2),
        ("MOD", "mod_revision", 3),
        ("VALUE", "value", b"4"),
        ("LEASE", "lease", 5),
    ],
)
def test_a_transaction_keeps_its_compares_and_both_branches(target, field, operand):
    message = rpc_pb2.TxnRequest(
        compare=[
            {"key": b"a", "range_end": b"b", "target": target, "result": "LESS", field: operand}
        ],
        success=[{"request_put": {"key": b"c"}}, {"request_range": {"key": b"d"}}],
        failure=[{"request_txn": {"failure": [{"request_delete_range": {"key": b"e"}}]}}],
    )
    assert messages.txn_request(message) == rq.TxnRequest(
        [rq.Compare(b"a", rq.CompareTarget[target], rq.CompareResult.LESS, operand, b"b")],
        [rq.PutRequest(b"c"), rq.RangeRequest(b"d")],
        [rq.TxnRequest([], [], [rq.DeleteRangeRequest(b"e")])],
    )


def test_a_watch_without_a_key_begins_at_the_first_and_unknown_filters_are_ignored():
    found = messages.watch_create_request(rpc_pb2.WatchCreateRequest(filters=[9, 0]))
    assert found == rq.WatchCreateRequest(b"\0", filters={rq.WatchFilter.NOPUT})


@SIZES
@pytest.mark.parametrize("key", [b"k", b"k" * 40_000], ids=["short", "long"])
def test_a_read_of_keys_has_no_values(writer, sizes, key):
    kvs = [each._replace(key=key) for each in records(sizes)]
    response = writer.range(rq.RangeResponse(9, kvs, False, 1), keys_only=True)
    shown = [each._replace(value=b"")._asdict() for each in kvs]
    assert sent(rpc_pb2.RangeResponse, response) == rpc_pb2.RangeResponse(
        header=HEADER, kvs=shown, count=1
    )


def test_the_keys_of_large_values_share_a_piece_and_long_keys_do_not(writer):
    def groups(kvs):
        pieces = writer.range(rq.RangeResponse(9, kvs, False, 0), keys_only=True)
        return [len(rpc_pb2.RangeResponse.FromString(p()).kvs) for p in pieces if callable(p)]

    kvs = records([40_000] * 3)
    assert groups(kvs) == [3]
    assert groups([each._replace(key=bytes(16 << 10)) for each in kvs]) == [1, 1, 1]


@pytest.mark.parametrize("beyond", [0, 1])
def test_a_response_comes_in_pieces_from_the_first_byte_beyond_one(writer, beyond):
    # A record counts for its key, its value and 24 bytes.
    kvs = records([(32 << 10) - 2 - 24 + beyond])
    read, put, bare, delete = operations(kvs)
    for name, response, _ in (read, put, delete, in_transaction(put, bare)):
        assert isinstance(getattr(writer, name)(response), Iterator) == beyond
    event = Event(kvs[0], None, False)
    assert isinstance(writer.watch(rq.WatchResponse(9, 1, events=[event])), Iterator) == beyond
    assert isinstance(writer.range(rq.RangeResponse(9, kvs + records([0]), False, 2)), Iterator)


def test_the_operations_of_a_transaction_add_up_to_a_large_response(writer):
    read, put, _, delete = operations(records([20_000]))
    for each in (read, put, delete, in_transaction(put)):
        _, response, fields = in_transaction(each, each)
        assert_sent(writer.txn(response), rpc_pb2.TxnResponse, **fields)


def test_a_large_value_is_never_copied(writer):
    def leaves(pieces):
        for piece in pieces:
            yield from leaves(piece.content) if isinstance(piece, Field) else [piece]

    (kv,) = records([40_000])
    for response in (
        writer.range(rq.RangeResponse(9, [kv], False, 1)),
        writer.watch(rq.WatchResponse(9, 1, events=[Event(tombstone(b"k", 9), kv, True)])),
        writer.time_to_live(rq.LeaseTimeToLiveResponse(9, 1, 2, 3, [kv.value])),
    ):
        assert any(each is kv.value for each in leaves(response))


def test_a_lease_is_sent_with_its_times_and_keys(writer):
    keys = [b"a", bytes(40_000), b"b"]
    response = writer.time_to_live(rq.LeaseTimeToLiveResponse(9, 1, 2, 3, keys))
    assert_sent(response, rpc_pb2.LeaseTimeToLiveResponse, ID=1, TTL=2, grantedTTL=3, keys=keys)


def test_up_to_a_megabyte_of_the_latest_events_is_kept_for_further_watchers(writer):
    (kv,) = records([30_000])
    events = [Event(kv._replace(version=number), None, False) for number in range(100)]
    before = list(map(sys.getrefcount, events))
    for number in range(100):
        writer.watch(rq.WatchResponse(9, 1, events=[events[number]]))
    after = list(map(sys.getrefcount, events))
    # Each 35 of them exceed a megabyte.
    assert [n for n in range(100) if after[n] > before[n]] == list(range(70, 100))
