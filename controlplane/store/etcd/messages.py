"""Converts between etcd's protobuf messages and our own values."""

from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from typing import Any

from podling.controlplane.etcdpb import election_pb2, kv_pb2, rpc_pb2
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd.large_responses import (
    PIECE_BYTES,
    Field,
    Piece,
    Response,
    repeated,
)
from podling.controlplane.store.key_values import Event, KeyValue

ENCODED_EVENTS_BYTES = 1 << 20
"""How much of the latest events is kept encoded for further watchers."""
_RECORD_BYTES = 24
"""About what a record takes on the wire beside its key and value."""
_LEASES_PER_PIECE = 2000
_ORDERS = {int(each): each for each in rq.SortOrder}
_TARGETS = {int(each): each for each in rq.SortTarget}

# Messages to requests.


def range_request(message: rpc_pb2.RangeRequest) -> rq.RangeRequest:
    """Convert a RangeRequest message. Raises InvalidSortOption."""
    try:
        order, target = _ORDERS[message.sort_order], _TARGETS[message.sort_target]
    except KeyError as error:
        raise errors.InvalidSortOption from error
    return rq.RangeRequest(
        message.key,
        message.range_end,
        message.limit,
        message.revision,
        order,
        target,
        message.serializable,
        message.keys_only,
        message.count_only,
        message.min_mod_revision,
        message.max_mod_revision,
        message.min_create_revision,
        message.max_create_revision,
    )


def put_request(message: rpc_pb2.PutRequest) -> rq.PutRequest:
    return rq.PutRequest(
        message.key,
        message.value,
        message.lease,
        message.prev_kv,
        message.ignore_value,
        message.ignore_lease,
    )


def delete_range_request(message: rpc_pb2.DeleteRangeRequest) -> rq.DeleteRangeRequest:
    return rq.DeleteRangeRequest(message.key, message.range_end, message.prev_kv)


def txn_request(message: rpc_pb2.TxnRequest) -> rq.TxnRequest:
    """Convert a TxnRequest message. Raises InvalidSortOption, or like etcd KeyNotFound for an empty
    op.
    """
    return rq.TxnRequest(
        [_compare(each) for each in message.compare],
        [_operation(each) for each in message.success],
        [_operation(each) for each in message.failure],
    )


_OPERANDS = {
    rq.CompareTarget.VERSION: "version",
    rq.CompareTarget.CREATE: "create_revision",
    rq.CompareTarget.MOD: "mod_revision",
    rq.CompareTarget.VALUE: "value",
    rq.CompareTarget.LEASE: "lease",
}


def _compare(message: rpc_pb2.Compare) -> rq.Compare:
    try:
        target, result = rq.CompareTarget(message.target), rq.CompareResult(message.result)
    except ValueError as error:
        raise errors.InvalidSortOption from error
    operand: int | bytes = getattr(message, _OPERANDS[target])
    return rq.Compare(message.key, target, result, operand, message.range_end)


def _operation(message: rpc_pb2.RequestOp) -> rq.Operation:
    kind = message.WhichOneof("request")
    if kind == "request_put":
        return put_request(message.request_put)
    if kind == "request_range":
        return range_request(message.request_range)
    if kind == "request_delete_range":
        return delete_range_request(message.request_delete_range)
    if kind == "request_txn":
        return txn_request(message.request_txn)
    raise errors.KeyNotFound


_FILTERS = frozenset(int(each) for each in rq.WatchFilter)


def watch_create_request(message: rpc_pb2.WatchCreateRequest) -> rq.WatchCreateRequest:
    """Convert a WatchCreateRequest message. An empty key stands for the first possible key."""
    return rq.WatchCreateRequest(
        message.key or b"\0",
        message.range_end,
        message.start_revision,
        message.progress_notify,
        frozenset(rq.WatchFilter(each) for each in message.filters if each in _FILTERS),
        message.prev_kv,
        message.watch_id,
        message.fragment,
    )


# Responses to messages. The header's other fields are the member's. Frequent messages are filled in
# place, because a constructor copies each nested message that it is given.


class ResponseWriter:
    """Builds one member's protobuf responses with their headers. `term` returns its current Raft
    term. A response may be encoded already, or come in pieces (see `large_responses`).
    """

    def __init__(self, cluster_id: int, member_id: int, term: Callable[[], int]) -> None:
        self._cluster_id = cluster_id
        self._member_id = member_id
        self._term = term
        self._bare = rpc_pb2.PutResponse(
            header=rpc_pb2.ResponseHeader(cluster_id=cluster_id, member_id=member_id)
        )
        self._header = self._bare.header
        self._latest: tuple[int, int] | None = None
        """The revision and term of the header in `_encoded`."""
        self._encoded = b""
        self._events = _EncodedEvents()

    def header(self, revision: int = 0) -> rpc_pb2.ResponseHeader:
        return rpc_pb2.ResponseHeader(
            cluster_id=self._cluster_id,
            member_id=self._member_id,
            revision=revision,
            raft_term=self._term(),
        )

    def range(self, response: rq.RangeResponse, *, keys_only: bool = False) -> Response:
        """With `keys_only`, the values of the records are left out."""
        start = self._start(response.revision)
        if _size(response.kvs) > PIECE_BYTES:
            return _pieces(start, response, keys_only=keys_only)
        if keys_only:
            response = response._replace(kvs=_without_values(response.kvs))
        return _range(response, rpc_pb2.RangeResponse.FromString(start))

    def put(self, response: rq.PutResponse) -> Response:
        start = self._start(response.revision)
        if response.prev_kv is None:
            return start
        if _record_size(response.prev_kv) > PIECE_BYTES:
            return _pieces(start, response)
        return _put(response, rpc_pb2.PutResponse.FromString(start))

    def delete_range(self, response: rq.DeleteRangeResponse) -> Response:
        start = self._start(response.revision)
        if _size(response.prev_kvs) > PIECE_BYTES:
            return _pieces(start, response)
        return _delete_range(response, rpc_pb2.DeleteRangeResponse.FromString(start))

    def txn(self, response: rq.TxnResponse) -> Response:
        start = self._start(response.revision)
        if _txn_size(response) > PIECE_BYTES:
            return _pieces(start, response)
        return _txn(response, rpc_pb2.TxnResponse.FromString(start))

    def keep_alive(self, response: rq.LeaseKeepAliveResponse) -> rpc_pb2.LeaseKeepAliveResponse:
        message = rpc_pb2.LeaseKeepAliveResponse.FromString(self._start(response.revision))
        message.ID = response.id
        message.TTL = response.ttl
        return message

    def time_to_live(self, response: rq.LeaseTimeToLiveResponse) -> Iterator[Piece]:
        kind = rpc_pb2.LeaseTimeToLiveResponse
        times = kind(ID=response.id, TTL=response.ttl, grantedTTL=response.granted_ttl)
        yield self._start(response.revision) + times.SerializeToString()
        yield from repeated(
            response.keys,
            len,
            lambda keys: kind(keys=keys).SerializeToString(),
            lambda key: Field(kind.KEYS_FIELD_NUMBER, [key]),
        )

    def leases(self, response: rq.LeaseLeasesResponse) -> Iterator[Piece]:
        def encode(at: int) -> bytes:
            ids = response.ids[at : at + _LEASES_PER_PIECE]
            leases = [rpc_pb2.LeaseStatus(ID=each) for each in ids]
            return rpc_pb2.LeaseLeasesResponse(leases=leases).SerializeToString()

        yield self._start(response.revision)
        for at in range(0, len(response.ids), _LEASES_PER_PIECE):
            yield partial(encode, at)

    def leader(self, kv: KeyValue, revision: int) -> Iterator[Piece]:
        yield self._start(revision)
        yield _record(election_pb2.LeaderResponse.KV_FIELD_NUMBER, kv)

    def watch(self, response: rq.WatchResponse) -> Response:
        parts = [
            self._start(response.revision),
            _watch_fields(response.watch_id, response.fragment),
        ]
        size = 0
        for event in response.events:
            encoded = self._events[event]
            size += len(encoded)
            if size > PIECE_BYTES or not encoded:
                return self._watch_pieces(response)
            parts.append(encoded)
        if response.created or response.canceled:
            message = rpc_pb2.WatchResponse(
                created=response.created,
                canceled=response.canceled,
                compact_revision=max(response.compact_revision, 0),
                cancel_reason=response.cancel_reason,
            )
            parts.append(message.SerializeToString())
        return b"".join(parts)

    def _watch_pieces(self, response: rq.WatchResponse) -> Iterator[Piece]:
        def encode(events: Sequence[Event]) -> bytes:
            return b"".join(map(self._events.__getitem__, events))

        yield self._start(response.revision) + _watch_fields(response.watch_id, response.fragment)
        yield from repeated(response.events, _event_size, encode, _large_event)

    def _start(self, revision: int) -> bytes:
        """Encode a response that has only its header, which is field 1 in all of them."""
        if (state := (revision, self._term())) != self._latest:
            self._header.revision, self._header.raft_term = state
            self._latest = state
            self._encoded = self._bare.SerializeToString()
        return self._encoded


@lru_cache(maxsize=1024)
def _watch_fields(watch_id: int, fragment: bool) -> bytes:
    return rpc_pb2.WatchResponse(watch_id=watch_id, fragment=fragment).SerializeToString()


class _EncodedEvents(dict[Event, bytes]):
    """The latest events as parts of a WatchResponse, so that each is encoded once for all.

    An event that is larger than a piece is not encoded, and maps to no bytes.
    """

    _bytes = 0

    def __missing__(self, event: Event) -> bytes:
        if _event_size(event) > PIECE_BYTES:
            return b""
        if self._bytes > ENCODED_EVENTS_BYTES:
            self.clear()
            self._bytes = 0
        encoded = self[event] = rpc_pb2.WatchResponse(events=[_event(event)]).SerializeToString()
        self._bytes += len(encoded)
        return encoded


def _range(response: rq.RangeResponse, message: rpc_pb2.RangeResponse) -> rpc_pb2.RangeResponse:
    add_key_values(message.kvs, response.kvs)
    message.more, message.count = response.more, response.total
    return message


def _put(response: rq.PutResponse, message: rpc_pb2.PutResponse) -> rpc_pb2.PutResponse:
    if response.prev_kv is not None:
        _fill(message.prev_kv, response.prev_kv)
    return message


def _delete_range(
    response: rq.DeleteRangeResponse, message: rpc_pb2.DeleteRangeResponse
) -> rpc_pb2.DeleteRangeResponse:
    add_key_values(message.prev_kvs, response.prev_kvs)
    message.deleted = response.deleted
    return message


def _txn(response: rq.TxnResponse, message: rpc_pb2.TxnResponse) -> rpc_pb2.TxnResponse:
    message.succeeded = response.succeeded
    for each in response.responses:
        field, write = _OPERATIONS[type(each)]
        inner = getattr(message.responses.add(), field)
        inner.header.revision = each.revision  # Within a transaction, a header has nothing else.
        write(each, inner)
    return message


_OPERATIONS: dict[type, tuple[str, Callable[[Any, Any], Any]]] = {
    rq.RangeResponse: ("response_range", _range),
    rq.PutResponse: ("response_put", _put),
    rq.DeleteRangeResponse: ("response_delete_range", _delete_range),
    rq.TxnResponse: ("response_txn", _txn),
}


def key_value(kv: KeyValue) -> kv_pb2.KeyValue:
    return _fill(kv_pb2.KeyValue(), kv)


def add_key_values(field: Any, kvs: Sequence[KeyValue]) -> None:
    """Append records to a repeated field."""
    for each in kvs:
        _fill(field.add(), each)


def _fill(to: kv_pb2.KeyValue, kv: KeyValue) -> kv_pb2.KeyValue:
    to.key, to.value, to.create_revision, to.mod_revision, to.version, to.lease = kv
    return to


def _event(event: Event) -> kv_pb2.Event:
    return kv_pb2.Event(
        type=kv_pb2.Event.DELETE if event.deleted else kv_pb2.Event.PUT,
        kv=key_value(event.kv),
        prev_kv=key_value(event.previous) if event.previous is not None else None,
    )


# Large responses in pieces.


def _record_size(kv: KeyValue) -> int:
    return len(kv.key) + len(kv.value) + _RECORD_BYTES


def _event_size(event: Event) -> int:
    return _record_size(event.kv) + (_record_size(event.previous) if event.previous else 0)


def _size(kvs: Sequence[KeyValue]) -> int:
    """Return the size of records, counting only until it exceeds a piece."""
    size = 0
    for kv in kvs:
        size += _record_size(kv)
        if size > PIECE_BYTES:
            break
    return size


def _txn_size(response: rq.TxnResponse) -> int:
    size = 0
    for each in response.responses:
        if isinstance(each, rq.PutResponse):
            size += _record_size(each.prev_kv) if each.prev_kv else 0
        elif isinstance(each, rq.TxnResponse):
            size += _txn_size(each)
        else:
            size += _size(each.kvs if isinstance(each, rq.RangeResponse) else each.prev_kvs)
    return size


def _pieces(header: bytes, response: object, *, keys_only: bool = False) -> Iterator[Piece]:
    """Yield the response to an operation on keys, after its encoded header."""
    yield header
    match response:
        case rq.RangeResponse(kvs=kvs, more=more, total=total):
            yield from _records(rpc_pb2.RangeResponse, "kvs", kvs, keys_only=keys_only)
            yield rpc_pb2.RangeResponse(more=more, count=total).SerializeToString()
        case rq.PutResponse(prev_kv=KeyValue() as kv):
            yield _record(rpc_pb2.PutResponse.PREV_KV_FIELD_NUMBER, kv)
        case rq.DeleteRangeResponse(deleted=deleted, prev_kvs=kvs):
            yield rpc_pb2.DeleteRangeResponse(deleted=deleted).SerializeToString()
            yield from _records(rpc_pb2.DeleteRangeResponse, "prev_kvs", kvs, keys_only=False)
        case rq.TxnResponse(succeeded=succeeded, responses=responses):
            yield rpc_pb2.TxnResponse(succeeded=succeeded).SerializeToString()
            for each in responses:
                name, _ = _OPERATIONS[type(each)]
                number = rpc_pb2.ResponseOp.DESCRIPTOR.fields_by_name[name].number
                bare = rpc_pb2.PutResponse(header=rpc_pb2.ResponseHeader(revision=each.revision))
                inner = Field(number, _pieces(bare.SerializeToString(), each))
                yield Field(rpc_pb2.TxnResponse.RESPONSES_FIELD_NUMBER, [inner])


def _records(kind: Any, name: str, kvs: Sequence[KeyValue], *, keys_only: bool) -> Iterator[Piece]:
    """Yield the repeated field `name` of a message of that `kind`."""

    def encode(group: Sequence[KeyValue]) -> bytes:
        message = kind()
        add_key_values(getattr(message, name), _without_values(group) if keys_only else group)
        data: bytes = message.SerializeToString()
        return data

    def take_apart(kv: KeyValue) -> Field:
        number = kind.DESCRIPTOR.fields_by_name[name].number
        return _record(number, kv._replace(value=b"") if keys_only else kv)

    size_of = (lambda kv: len(kv.key) + _RECORD_BYTES) if keys_only else _record_size
    return repeated(kvs, size_of, encode, take_apart)


def _without_values(kvs: Sequence[KeyValue]) -> list[KeyValue]:
    return [kv._replace(value=b"") for kv in kvs]


def _record(number: int, kv: KeyValue) -> Field:
    key = Field(kv_pb2.KeyValue.KEY_FIELD_NUMBER, [kv.key])
    rest = key_value(kv._replace(key=b"", value=b"")).SerializeToString()
    value = Field(kv_pb2.KeyValue.VALUE_FIELD_NUMBER, [kv.value])
    return Field(number, [key, rest, value] if kv.value else [key, rest])


def _large_event(event: Event) -> Field:
    bare = kv_pb2.Event(type=kv_pb2.Event.DELETE if event.deleted else kv_pb2.Event.PUT)
    content: list[Piece] = [bare.SerializeToString(), _record(bare.KV_FIELD_NUMBER, event.kv)]
    if event.previous is not None:
        content.append(_record(bare.PREV_KV_FIELD_NUMBER, event.previous))
    return Field(rpc_pb2.WatchResponse.EVENTS_FIELD_NUMBER, content)
