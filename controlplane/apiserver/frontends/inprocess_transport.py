"""A client `Transport` that calls an API server in the same process, without sockets or HTTP.

It is used by a scheduler and controllers that share a process with their API server, and by
simulations, where virtual time rules out real sockets. The caller's identity is fixed at
construction.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.timing.deadlines import Deadlines
from podling.controlplane.apiserver.authorization import impersonation
from podling.controlplane.apiserver.frontends.pipe import Pipe
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Stream
from podling.controlplane.apiserver.users import User
from podling.kube.client.transport import HttpRequest, HttpResponse, TransportError


class InProcessTransport:
    """A client `Transport` that passes requests directly to the REST handler."""

    def __init__(self, handle: Callable[[ApiRequest], Awaitable[ApiResponse]], user: User) -> None:
        """`handle` is the API server's REST function; `user` is the caller of every request."""
        self._handle = handle
        self._user = user
        self._tasks = TaskSet("inprocess-transport", contain)
        self._deadlines = Deadlines()
        self._closed = False

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        try:
            with self._deadlines.timeout(timeout):
                response = await self._request(request)
                body = response.body
                if response.stream is not None:
                    body = await self._read_whole(response.stream)
        except TimeoutError:
            raise TransportError(f"no response within {timeout:g} s") from None
        return HttpResponse(response.status, _headers(response), body)

    async def stream(self, request: HttpRequest, *, timeout: float) -> InProcessStream:
        try:
            with self._deadlines.timeout(timeout):
                response = await self._request(request)
        except TimeoutError:
            raise TransportError(f"no response within {timeout:g} s") from None
        pipe = Pipe()
        if response.stream is None:
            pipe.write(response.body)
            pipe.end()
            return InProcessStream(response, pipe, None)
        work = self._tasks.spawn(pipe.fill(response.stream), name=request.path)
        return InProcessStream(response, pipe, work)

    async def close(self) -> None:
        self._closed = True
        await self._tasks.close()

    async def _request(self, request: HttpRequest) -> ApiResponse:
        if self._closed:
            raise TransportError("the transport is closed")
        headers = {name.lower(): value for name, value in request.headers.items()}
        wanted = (
            impersonation.wanted_user(headers.items()) if "impersonate-user" in headers else None
        )
        return await self._handle(
            ApiRequest(
                request.method,
                request.path,
                request.query,
                headers,
                request.body,
                self._user,
                wanted,
            )
        )

    async def _read_whole(self, stream: Stream) -> bytes:
        pipe = Pipe()
        work = self._tasks.spawn(pipe.fill(stream), name="body")
        try:
            return b"".join([piece async for piece in _read(pipe)])
        finally:
            work.cancel()


class InProcessStream:
    """The `HttpStream` of a streaming response from the same process."""

    def __init__(self, response: ApiResponse, pipe: Pipe, work: asyncio.Task[None] | None) -> None:
        self.status = response.status
        self.headers: Mapping[str, str] = _headers(response)
        self._pipe = pipe
        self._work = work

    def __aiter__(self) -> AsyncIterator[bytes]:
        return _read(self._pipe)

    async def close(self) -> None:
        self._pipe.end()
        if self._work is not None:
            self._work.cancel()


async def _read(pipe: Pipe) -> AsyncIterator[bytes]:
    """Yield the chunks of a response as they arrive. Raises TransportError if it is aborted."""
    async for chunk in pipe.chunks():
        yield chunk
    if pipe.broken:
        raise TransportError("the API server aborted the connection")


def _headers(response: ApiResponse) -> dict[str, str]:
    named = {name.lower(): value for name, value in response.headers.items()}
    return {"content-type": response.content_type, **named}
