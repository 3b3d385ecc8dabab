"""The protocol between the API server and the store on the storage socket. No I/O.

    frame     length: u32 | call: u32 | kind: u8 | payload: MessagePack

The client numbers its calls, and the responses carry the same numbers. `length` is the length of
the payload. The response to a call is any number of PARTs and one RESULT or ERROR. Each watch has
its own connection, so that a slow reader blocks nothing else, and receives PARTs until that
connection closes.

The first call is HELLO with the client's `VERSION`. The store rejects any version but its own.

    client  7 LIST   [b"/registry/pods/", b"/registry/pods0", 0, 0]
    store   7 PART   [keys and values, ...]
    store   7 PART   [keys and values, ...]
    store   7 RESULT [[], 5200, 4711]
"""

import struct
from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Any, NamedTuple

import msgspec

from podling.controlplane.apiserver.storage import interface
from podling.controlplane.apiserver.storage.interface import (
    Compacted,
    Event,
    GetResult,
    Guard,
    KeyValue,
    ListResult,
    Put,
    StorageError,
    WriteResult,
)
from podling.controlplane.store.store import StoreStatus

VERSION = 2
"""The protocol version. Increase it with every change that the other side would misread."""
HEADER = struct.Struct("<IIB")
PART_BYTES = 512 * 1024
"""The approximate bytes of keys and values in one PART.

Encoding or decoding that much blocks either side's event loop for one to two milliseconds.
"""


class Kind(IntEnum):
    """The type of a frame. The first values name the `Storage` method that is called."""

    GET = 1
    LIST = 2
    PUT = 3
    DELETE = 4
    WATCH = 5
    GRANT_LEASE = 6
    COMPACT = 7
    STATUS = 8
    METRICS = 9
    PUT_ALL = 10
    TRACE = 11
    """Like a watch, it has its own connection, which is all that a store without it closes."""

    REQUEST_PROGRESS = 16
    """Requests a progress notification for this connection's watch."""
    HELLO = 17

    PART = 32
    RESULT = 33
    ERROR = 34


class Frame(NamedTuple):
    call: int
    kind: int
    payload: bytes


class WatchPart(NamedTuple):
    """An `interface.WatchBatch` on the wire. The first one is empty and confirms that the watch
    began.
    """

    events: Sequence[Event]
    revision: int


class Refusal(NamedTuple):
    """A StorageError on the wire."""

    name: str
    text: str
    compact_revision: int


ARGUMENTS: dict[int, Any] = {
    Kind.GET: tuple[bytes],
    Kind.LIST: tuple[bytes, bytes, int, int],
    Kind.PUT: tuple[bytes, bytes, int, int, bool, Guard | None],
    Kind.DELETE: tuple[bytes, int, Guard | None],
    Kind.WATCH: tuple[bytes, bytes, int],
    Kind.GRANT_LEASE: tuple[int],
    Kind.COMPACT: tuple[int],
    Kind.STATUS: tuple[()],
    Kind.METRICS: tuple[()],
    Kind.PUT_ALL: tuple[list[Put], Guard | None],
    Kind.TRACE: tuple[()],
    Kind.REQUEST_PROGRESS: tuple[()],
    Kind.HELLO: tuple[int],
}
"""The argument types of each kind of call, in the order of the method's parameters."""

_ERRORS: dict[str, type[StorageError]] = {
    each.__name__: each
    for each in vars(interface).values()
    if isinstance(each, type) and issubclass(each, StorageError)
}

encode = msgspec.msgpack.Encoder().encode

arguments = {kind: msgspec.msgpack.Decoder(type_).decode for kind, type_ in ARGUMENTS.items()}
get_result = msgspec.msgpack.Decoder(GetResult).decode
list_result = msgspec.msgpack.Decoder(ListResult).decode
list_part = msgspec.msgpack.Decoder(list[KeyValue]).decode
write_result = msgspec.msgpack.Decoder(WriteResult).decode
watch_part = msgspec.msgpack.Decoder(WatchPart).decode
lease_id = revision = msgspec.msgpack.Decoder(int).decode
store_status = msgspec.msgpack.Decoder(StoreStatus).decode
metrics_text = msgspec.msgpack.Decoder(bytes).decode
trace_part = msgspec.msgpack.Decoder(dict[str, Any]).decode
_refusal = msgspec.msgpack.Decoder(Refusal).decode


def frame(call: int, kind: int, payload: bytes) -> bytes:
    return HEADER.pack(len(payload), call, kind) + payload


def refusal(error: StorageError) -> bytes:
    """Encode a StorageError as the payload of an ERROR frame."""
    compact_revision = error.compact_revision if isinstance(error, Compacted) else 0
    return encode(Refusal(type(error).__name__, str(error), compact_revision))


def storage_error(payload: bytes) -> StorageError:
    """Decode the payload of an ERROR frame into a StorageError."""
    name, words, compact_revision = _refusal(payload)
    if name == Compacted.__name__:
        return Compacted(compact_revision)
    return _ERRORS.get(name, StorageError)(words)


class FrameReader:
    """Splits a byte stream into frames."""

    def __init__(self) -> None:
        self._rest = bytearray()

    def feed(self, data: bytes) -> Iterator[Frame]:
        """Yield the frames that `data` completes. Consume them all before the next call."""
        if self._rest:
            self._rest += data
            if len(self._rest) < self._wanted():
                return
            data, self._rest = bytes(self._rest), bytearray()
        at, end = 0, len(data)
        while end - at >= HEADER.size:
            length, call, kind = HEADER.unpack_from(data, at)
            begin = at + HEADER.size
            if end - begin < length:
                break
            at = begin + length
            yield Frame(call, kind, data[begin:at])
        self._rest += data[at:]

    def _wanted(self) -> int:
        """Return the size of the first buffered frame, if known, so that a long one is copied only
        once.
        """
        if len(self._rest) < HEADER.size:
            return HEADER.size
        return HEADER.size + int(HEADER.unpack_from(self._rest)[0])
