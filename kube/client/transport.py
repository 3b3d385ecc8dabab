"""The interface that carries requests to an API server, over HTTPS or within the process.

The client depends only on this interface. Simulations, and components that share the API server's
process, use a transport without sockets; all others use `HttpTransport`.
"""

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Protocol


@dataclass(frozen=True, slots=True)
class HttpRequest:
    """One request to an API server."""

    method: str
    """The HTTP method, in upper case."""
    path: str
    """The absolute, percent-encoded path without the query: `/api/v1/namespaces/default/pods`."""
    query: Mapping[str, str] = field(default_factory=dict)
    """Decoded parameters."""
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class HttpResponse:
    """A complete response from an API server."""

    status: int
    headers: Mapping[str, str]
    """The headers, with names in lower case."""
    body: bytes


class HttpStream(Protocol):
    """A streamed response, such as a watch or a followed log.

    Iterating yields chunks of the body as they arrive, split at arbitrary points. Iteration ends
    when the server ends the response, and raises TransportError if the connection is lost.
    `close()` ends it from the client's side.
    """

    @property
    def status(self) -> int: ...

    @property
    def headers(self) -> Mapping[str, str]: ...

    def __aiter__(self) -> AsyncIterator[bytes]: ...

    async def close(self) -> None: ...


class TransportError(Exception):
    """The server could not be reached, or the connection broke before the response was complete.

    A request that writes may or may not have been carried out.
    """


class Transport(Protocol):
    """Carries requests to one API server, or to one of several equivalent ones."""

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        """Send and wait for the whole response, of any status, for at most `timeout` seconds.

        Raises TransportError, also when the time is up.
        """

    async def stream(self, request: HttpRequest, *, timeout: float) -> HttpStream:
        """Send a request and wait at most `timeout` seconds for its streamed response to begin."""

    async def close(self) -> None:
        """Close all connections."""
