"""How gRPC puts messages, timeouts and statuses into HTTP/2 (grpc: PROTOCOL-HTTP2.md). Pure."""

import struct
import zlib
from collections.abc import Iterable, Mapping
from urllib.parse import quote, unquote

Fields = list[tuple[bytes, bytes]]
Metadata = Iterable[tuple[str, str]]

CONTENT_TYPE = b"application/grpc"
STATUSES = (
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND",
    "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED",
    "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
)  # fmt: skip
"""The names of the status codes, in the order of their numbers."""
DETAILS_BYTES = 2048
"""Where the text of an error is cut, since clients refuse trailers of more than 8 KiB."""

_NAMES = {b"%d" % number: name for number, name in enumerate(STATUSES)}
_PREFIX = struct.Struct(">BI")
_UNITS = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_WINDOW_BITS = {b"gzip": 16 + zlib.MAX_WBITS, b"deflate": zlib.MAX_WBITS}
_BEST_COMPRESSION = 1032
_PRINTABLE = bytes(range(0x20, 0x7F)).replace(b"%", b"")


class RpcError(Exception):
    """A call has ended with a status other than OK."""

    def __init__(self, status: str, details: str, metadata: Metadata = ()) -> None:
        super().__init__(f"{status}: {details}")
        self.status = status
        self.details = details
        self.metadata = tuple(metadata)
        """The trailing metadata."""

    def trailers(self) -> Fields:
        # HTTP/2 forbids a space at either end of a value.
        text = self.details.encode(errors="replace")[:DETAILS_BYTES].strip()
        return [
            (b"grpc-status", b"%d" % STATUSES.index(self.status)),
            (b"grpc-message", quote(text, _PRINTABLE).encode()),
            *fields_of(self.metadata),
        ]


def error_in(trailers: Mapping[bytes, bytes]) -> RpcError | None:
    """Return the error with which a server has ended a call, or None for success."""
    status = _NAMES.get(trailers.get(b"grpc-status", b""))
    if status is None:
        return RpcError("UNKNOWN", "the response has no gRPC status")
    if status == "OK":
        return None
    return RpcError(status, unquote(trailers.get(b"grpc-message", b"")), metadata_of(trailers))


def fields_of(metadata: Metadata) -> Fields:
    return [(name.encode(), value.encode()) for name, value in metadata]


def metadata_of(fields: Mapping[bytes, bytes]) -> Metadata:
    return [(name.decode(), value.decode(errors="replace")) for name, value in fields.items()]


def seconds_of(timeout: bytes) -> float:
    """Parse the header `grpc-timeout`. Raises RpcError."""
    digits, unit = timeout[:-1], timeout[-1:]
    if len(digits) > 8 or not digits.isdigit() or unit not in _UNITS:
        raise RpcError("INTERNAL", "the header grpc-timeout is malformed")
    return int(digits) * _UNITS[unit]


def frame(message: bytes) -> bytes:
    return _PREFIX.pack(0, len(message)) + message


def prefix(size: int) -> bytes:
    """Return what precedes a message of that size."""
    return _PREFIX.pack(0, size)


def memory_needed(buffer: bytearray, limit: int) -> int:
    """Return the most bytes that the first message will have; 0 if it is unknown or too large."""
    if len(buffer) < _PREFIX.size:
        return 0
    compressed, size = _PREFIX.unpack_from(buffer)
    if size > limit:
        return 0
    return int(min(size * _BEST_COMPRESSION, limit) if compressed else size)


def plain_message(data: bytes, limit: int) -> bytes | None:
    """Return the message if `data` is exactly one, uncompressed and within `limit`; else None."""
    size = len(data) - _PREFIX.size
    is_one = 0 <= size <= limit and _PREFIX.unpack_from(data) == (0, size)
    return data[_PREFIX.size :] if is_one else None


def take_message(buffer: bytearray, limit: int, encoding: bytes) -> bytes | None:
    """Remove the first message from `buffer` and return it; None if it is not complete yet.

    Raises RpcError if it is malformed, or as soon as it is known to have more than `limit` bytes.
    """
    if len(buffer) < _PREFIX.size:
        return None
    compressed, size = _PREFIX.unpack_from(buffer)
    if size > limit:
        raise RpcError(
            "RESOURCE_EXHAUSTED", f"grpc: received message larger than max ({size} vs. {limit})"
        )
    if len(buffer) < _PREFIX.size + size:
        return None
    del buffer[: _PREFIX.size]
    message = bytes(buffer if len(buffer) == size else buffer[:size])
    del buffer[:size]
    if compressed > 1:
        raise RpcError("INTERNAL", f"a message has the unknown flags {compressed}")
    return _decompress(message, limit, encoding) if compressed else message


def _decompress(message: bytes, limit: int, encoding: bytes) -> bytes:
    if encoding in (b"", b"identity"):
        raise RpcError("INTERNAL", "a message is compressed, but its call names no grpc-encoding")
    if encoding not in _WINDOW_BITS:
        text = "messages may only be compressed with gzip or deflate"
        raise RpcError("UNIMPLEMENTED", text, [("grpc-accept-encoding", "identity,deflate,gzip")])
    decompressor = zlib.decompressobj(_WINDOW_BITS[encoding])
    try:
        plain = decompressor.decompress(message, limit + 1)
    except zlib.error as error:
        raise RpcError("INTERNAL", f"a compressed message is damaged: {error}") from error
    if len(plain) > limit:
        raise RpcError("RESOURCE_EXHAUSTED", f"a message decompresses to more than {limit} bytes")
    if not decompressor.eof or decompressor.unused_data:
        raise RpcError("INTERNAL", "a compressed message does not end where its length says")
    return plain
