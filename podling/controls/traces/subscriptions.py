"""What the streams share: their parameters, and the limits on their subscribers."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Annotated, Final

import msgspec
import orjson

from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Sink
from podling.kube.encoding import kept_json
from podling.kube.objects import errors

SUBSCRIBERS_MAX: Final = 16
"""The most subscribers of each stream at one API server."""
BUFFER_MAX: Final = 1 << 20
STALL_SECONDS: Final = 10.0
"""A subscriber is dropped if `BUFFER_MAX` bytes wait for it for this long."""
PROGRESS_SECONDS: Final = 1.0
"""Seconds between the lines that tell a subscriber that the stream is alive."""

Revision = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]


class Wish(msgspec.Struct, frozen=True):
    """The query of a request."""

    after: Revision = 0
    """Only later revisions are sent."""
    last: Revision = 0
    """If not 0, the history begins at most this many revisions ago."""
    follow: bool = False


class Subscriptions:
    """Answers the requests for one stream with what `send` writes."""

    def __init__(self, send: Callable[[Wish, Sink], Awaitable[None]]) -> None:
        self._send = send
        self._count = 0

    async def handle(self, request: ApiRequest, rest: str) -> ApiResponse:
        if request.method != "GET" or rest:
            raise errors.MethodNotAllowed(verb=request.method)
        try:
            wish = msgspec.convert(dict(request.query), Wish, strict=False)
        except msgspec.ValidationError as error:
            raise errors.BadRequest(f"the query is not valid: {error}") from None
        if self._count >= SUBSCRIBERS_MAX:
            raise errors.TooManyRequests(f"this trace already has {SUBSCRIBERS_MAX} subscribers")

        async def stream(sink: Sink) -> None:
            self._count += 1
            try:
                if self._count > SUBSCRIBERS_MAX:  # Several were admitted at the same moment.
                    sink.abort()
                else:
                    await self._send(wish, sink)
            except TimeoutError:
                sink.abort()
            finally:
                self._count -= 1

        return ApiResponse(200, content_type="application/x-ndjson", stream=stream)


def line(**fields: object) -> bytes:
    return kept_json.dumps(fields, option=orjson.OPT_APPEND_NEWLINE)


async def write(sink: Sink, data: bytes) -> None:
    """Write, and wait while the subscriber is behind. Raises TimeoutError if it has stalled."""
    sink.write(data)
    if sink.buffered > BUFFER_MAX:
        async with asyncio.timeout(STALL_SECONDS):
            await sink.drain()
