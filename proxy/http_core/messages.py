"""Requests and responses, and the interfaces through which their bodies flow. Pure.

    client <-> Downstream <-> Exchange <-> Upstream <-> endpoint

Header names are lowercase. The headers that frame a message are taken out when it is parsed, and
written anew for the next hop, so the two sides can never disagree on where a message ends.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

Header = tuple[bytes, bytes]
Headers = list[Header]
UNKNOWN = -1
"""The length of a body that is not known in advance."""
_IDEMPOTENT = frozenset({b"GET", b"HEAD", b"OPTIONS", b"PUT", b"DELETE", b"TRACE"})


@dataclass(slots=True)
class Request:
    """The head of a request."""

    method: bytes
    target: bytes
    """The path and the query."""
    authority: bytes
    headers: Headers
    length: int = 0
    upgrade: bytes = b""
    """The protocol that the client wants to switch to, such as `websocket`."""
    version: str = "1.1"
    grpc: bool = False

    def header(self, name: bytes) -> bytes | None:
        """Return the values of a header, joined by commas; None if it is absent."""
        values = [value for each, value in self.headers if each == name]
        return b",".join(values) if values else None

    def cookie(self, name: bytes) -> bytes | None:
        lines = (value for each, value in self.headers if each == b"cookie")
        pairs = (pair.strip().partition(b"=") for line in lines for pair in line.split(b";"))
        return next((value for each, _, value in pairs if each == name), None)

    @property
    def idempotent(self) -> bool:
        """Whether sending the request twice has the effect of sending it once (RFC 9110)."""
        return self.method in _IDEMPOTENT or self.header(b"idempotency-key") is not None


@dataclass(frozen=True, slots=True)
class Peer:
    """The client's side of a connection."""

    address: str
    port: int
    """The port that the client has connected to."""
    tls: bool = False
    server_name: str = ""
    outer_host: bytes = b""
    outer_port: int = 0
    """The host and port that the client has called, if a trusted proxy has told them."""
    is_outsider: bool = False
    """Whether the client calls a name below `localhost` from outside the cluster."""


class Stream(Protocol):
    """One request on a connection, in either direction. No method has an effect after its end."""

    def write(self, data: bytes) -> None:
        """Send a part of the body."""

    def end(self, trailers: Sequence[Header] = ()) -> None:
        """End the body."""

    def abort(self) -> None:
        """Break off, so that the other side cannot take the message for complete."""

    def hold(self, held: bool) -> None:
        """Stop or resume receiving. Data that has already been read still arrives."""

    def half_close(self) -> bool:
        """Close the sending side of the connection, and return whether that is possible."""


class Upstream(Stream, Protocol):
    """A request to an endpoint."""

    def stalled_seconds(self) -> float:
        """Return for how long the endpoint has read nothing of what was written to it."""


class Downstream(Stream, Protocol):
    """A request from a client."""

    def respond(self, status: int, headers: Headers, length: int) -> None:
        """Send the head of the response. After status 101, the bodies are the new protocol."""

    def inform(self, status: int, headers: Headers) -> None:
        """Send an interim response, such as 103 Early Hints."""

    def proceed(self) -> None:
        """Ask for the body, if the client has sent `Expect: 100-continue`."""


class RequestReceiver(Protocol):
    """Receives the rest of a request. A request of length 0 has no data and no end."""

    def request_data(self, data: bytes) -> None: ...

    def request_end(self, trailers: Sequence[Header]) -> None: ...

    def client_full(self, full: bool) -> None:
        """Report that the client's buffer has filled up, or has drained."""

    def client_half_closed(self) -> bool:
        """Report that the client sends no more, and return whether the request goes on."""

    def client_failed(self, status: int) -> None:
        """Report that the client has left (status 0), or has broken a rule in its body."""


class ResponseReceiver(Protocol):
    """Receives the response of an endpoint."""

    def interim_response(self, status: int, headers: Headers) -> None: ...

    def response(self, status: int, headers: Headers, length: int) -> None: ...

    def response_data(self, data: bytes) -> None: ...

    def response_end(self, trailers: Sequence[Header]) -> None: ...

    def endpoint_full(self, full: bool) -> None:
        """Report that the endpoint's buffer has filled up, or has drained."""

    def endpoint_half_closed(self) -> bool:
        """Report that an upgraded endpoint sends no more, and return whether the client may."""

    def endpoint_failed(self, reason: str, *, processed: bool = True, cause: str = "") -> None:
        """Report that no complete response comes, and whether the request may have had effect."""


class Handler(RequestReceiver, Protocol):
    """Handles one request, beginning with `start`, which may already send the whole response."""

    def start(self) -> None: ...
