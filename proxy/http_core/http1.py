"""Reads and writes the framing of HTTP/1.1 messages, for both directions. Pure."""

from collections.abc import Sequence
from http import HTTPStatus

from podling.proxy.http_core import limits, syntax
from podling.proxy.http_core.messages import UNKNOWN, Header, Headers
from podling.proxy.http_core.routing import Refused

HOP_BY_HOP = frozenset(name.encode() for name in syntax.FRAMING)
_NOTED = HOP_BY_HOP | {b"host", b"expect", b"content-type"}
_STATUS_LINES = {
    int(status): f"HTTP/1.1 {status.value} {status.phrase}".encode() for status in HTTPStatus
}


class Fields:
    """Collects the headers or trailers of one message, as the parser reports them."""

    __slots__ = ("headers", "noted", "size")

    def __init__(self) -> None:
        self.headers: Headers = []
        self.noted: dict[bytes, bytes] = {}
        """The headers that concern the proxy. All but `content-type` are missing in `headers`."""
        self.size = 0

    def add(self, name: bytes, value: bytes) -> None:
        self.size += len(name) + len(value)
        name, value = name.lower(), value.rstrip(b" \t")
        if name in _NOTED:
            self.noted[name] = self.noted[name] + b"," + value if name in self.noted else value
            if name != b"content-type":
                return
        if len(self.headers) <= limits.HEADERS:
            self.headers.append((name, value))

    def finish(self) -> int | None:
        """Return the length of the body; None if no header gives it. Raises Refused.

        The parser has already refused lengths that are malformed or contradict each other.
        """
        if self.size > limits.HEAD_BYTES or len(self.headers) > limits.HEADERS:
            raise Refused(431, "the headers are too large")
        noted = self.noted
        connection = noted.get(b"connection")
        if connection is not None and connection != b"keep-alive":
            named = {name.strip() for name in connection.lower().split(b",")}
            self.headers = [header for header in self.headers if header[0] not in named]
        if (coding := noted.get(b"transfer-encoding")) is not None:
            if coding.lower() != b"chunked":
                raise Refused(501, "only the transfer coding chunked is supported")
            return UNKNOWN
        return int(noted[b"content-length"]) if b"content-length" in noted else None


def status_line(status: int) -> bytes:
    return _STATUS_LINES.get(status) or b"HTTP/1.1 %d " % status


def head(first_line: bytes, headers: Sequence[Header], framing: bytes) -> bytes:
    """Return the head of a message. `framing` has further header lines, each with its line end."""
    return b"\r\n".join([first_line, *map(b": ".join, headers), framing + b"\r\n"])


def framing(length: int) -> bytes:
    """Return the header line that delimits a body of this length."""
    return (
        b"transfer-encoding: chunked\r\n"
        if length == UNKNOWN
        else b"content-length: %d\r\n" % length
    )


def chunk(data: bytes) -> bytes:
    return b"%x\r\n%b\r\n" % (len(data), data)


def last_chunk(trailers: Sequence[Header]) -> bytes:
    return head(b"0", trailers, b"")
