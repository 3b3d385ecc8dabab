"""A request to the API server and its answer, without HTTP.

The whole REST frontend is one function over these two; an HTTP server and an in-process transport
are thin adapters around it.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping
from typing import TYPE_CHECKING, Any, Protocol

import orjson
from msgspec import Struct, field

from podling.controlplane.apiserver.request.negotiation import JSON
from podling.controlplane.apiserver.users import ANONYMOUS_USER, User
from podling.kube.objects.errors import ApiError

if TYPE_CHECKING:
    from podling.aiokit.http_upgrade import Connection


class ApiRequest(Struct, frozen=True):
    """One request of a caller who has been identified."""

    method: str
    """Upper case."""
    path: str
    """Absolute, percent-encoded, without the query."""
    query: Mapping[str, str] = field(default_factory=dict)
    """Decoded; of a parameter given several times, the first."""
    headers: Mapping[str, str] = field(default_factory=dict)
    """Names in lower case."""
    body: bytes = b""
    user: User = ANONYMOUS_USER
    impersonated: User | None = None
    """The user to impersonate; None: no impersonation."""
    raw_query: str = ""
    """Percent-encoded, for what may be given several times."""
    refusal: ApiError | None = None
    """The whole answer: the caller's credentials are not good."""

    def header(self, name: str) -> str:
        return self.headers.get(name, "")


class Body(Protocol):
    """The body of a request that has yet to come. Both raise ApiError if it breaks off."""

    async def read(self) -> bytes:
        """All of it. Raises ApiError for more than an object may have, too."""

    def pieces(self) -> AsyncIterator[bytes]:
        """As it comes, for a caller that forwards it."""


class Sink(Protocol):
    """Where the body of an answer goes that is written while it is made."""

    @property
    def buffered(self) -> int:
        """Bytes written that the peer has not taken yet."""

    def write(self, data: bytes) -> None:
        """Write without waiting; a no-op once the peer has disconnected."""

    async def drain(self) -> None:
        """Wait until the peer has taken enough that more may be written."""

    def abort(self) -> None:
        """Break the connection, so that the peer knows that the answer is not complete."""


#: Writes a body into a sink and returns when it is complete. It is cancelled when the peer goes.
Stream = Callable[[Sink], Awaitable[None]]

#: Uses a connection that was upgraded to another protocol, and closes it.
Tunnel = Callable[["Connection"], Coroutine[Any, Any, None]]


class ApiResponse(Struct, frozen=True):
    """One answer: `body`, or a `stream` that writes it."""

    status: int
    body: bytes = b""
    content_type: str = JSON
    headers: Mapping[str, str] = field(default_factory=dict)
    """Besides Content-Type and what frames the body. Several warnings are one header, joined with
    commas (RFC 9110, section 5.3)."""
    stream: Stream | None = None
    web_socket: bool = False
    """`stream` goes through a WebSocket, if the client asks for one."""
    cookies: tuple[str, ...] = ()
    """Values of `Set-Cookie`, which cannot be joined."""
    tunnel: Tunnel | None = None
    """Of status 101: who gets the connection once the head of the answer is written."""
    negotiated: str = ""
    """The media type in which a `body` of JSON is sent; empty: the best for a plain object."""


def json_response(
    obj: object, status: int = 200, headers: Mapping[str, str] | None = None
) -> ApiResponse:
    return ApiResponse(status, orjson.dumps(obj), headers=headers or {})
