"""Converts between etcd's protobuf messages and our own values."""

from collections.abc import Callable, Sequence
from typing import Any

from podling.controlplane.etcdpb import kv_pb2, rpc_pb2
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.key_values import Event, KeyValue

ENCODED_EVENTS_BYTES = 1 << 20
"""How much of the latest events is kept encoded for further watchers."""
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
    term.
    """

    def __init__(self, cluster_id: int, member_id: int, term: Callable[[], int]) -> None:
        self._cluster_id = cluster_id
        self._member_id = member_id
        self._term = term
        self._bare = rpc_pb2.PutResponse(
            header=rpc_pb2.ResponseHeader(cluster_id=cluster_id, member_id=member_id)
        )
        self._header = self._bare.header
        self._events = _EncodedEvents()

    def header(self, revision: int = 0) -> rpc_pb2.ResponseHeader:
        return rpc_pb2.ResponseHeader(
            cluster_id=self._cluster_id,
            member_id=self._member_id,
            revision=revision,
            raft_term=self._term(),
        )

    def range(self, response: rq.RangeResponse) -> rpc_pb2.RangeResponse:
        return _range(response, rpc_pb2.RangeResponse.FromString(self._start(response.revision)))

    def put(self, response: rq.PutResponse) -> rpc_pb2.PutResponse:
        return _put(response, rpc_pb2.PutResponse.FromString(self._start(response.revision)))

    def delete_range(self, response: rq.DeleteRangeResponse) -> rpc_pb2.DeleteRangeResponse:
        message = rpc_pb2.DeleteRangeResponse.FromString(self._start(response.revision))
        return _delete_range(response, message)

    def txn(self, response: rq.TxnResponse) -> rpc_pb2.TxnResponse:
        return _txn(response, rpc_pb2.TxnResponse.FromString(self._start(response.revision)))

    def watch(self, response: rq.WatchResponse) -> rpc_pb2.WatchResponse:
        parts = [self._start(response.revision), *map(self._events.__getitem__, response.events)]
        message = rpc_pb2.WatchResponse.FromString(b"".join(parts))
        message.watch_id = response.watch_id
        message.fragment = response.fragment
        if response.created or response.canceled:
            message.created, message.canceled = response.created, response.canceled
            message.compact_revision = max(response.compact_revision, 0)
            message.cancel_reason = response.cancel_reason
        return message

    def _start(self, revision: int) -> bytes:
        """Encode a response that has only its header, which is field 1 in all of them."""
        self._header.revision = revision
        self._header.raft_term = self._term()
        return self._bare.SerializeToString()


class _EncodedEvents(dict[Event, bytes]):
    """The latest events as parts of a WatchResponse, so that each is encoded once for all."""

    _bytes = 0

    def __missing__(self, event: Event) -> bytes:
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
