"""Reads request bodies, with limits on their size, their duration and their total memory."""

import asyncio
from collections.abc import AsyncIterator
from typing import Self

from aiohttp import web

from podling.controlplane.apiserver.request import bodies
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

UNCOUNTED = 64 << 10
"""The bytes of each body that do not count against the budget, since the number of requests is
limited already. This lets Leases be renewed while large bodies use up the budget.
"""


class BodyBudget:
    """The number of bytes that all request bodies in progress may use together."""

    def __init__(self, bytes_max: int) -> None:
        self.left = bytes_max


class BodyShare:
    """A context manager that holds one body's part of a `BodyBudget`."""

    def __init__(self, budget: BodyBudget) -> None:
        self._budget = budget
        self._taken = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._budget.left += self._taken
        self._taken = 0

    release = __exit__

    def grow(self, size: int) -> None:
        """Account for a body that has grown to `size` bytes.

        Raises errors.TooManyRequests if the budget is used up.
        """
        more = size - UNCOUNTED - self._taken
        if more <= 0:
            return
        if more > self._budget.left:
            raise errors.TooManyRequests("the server has too many large requests in flight")
        self._budget.left -= more
        self._taken += more


class RequestBody:
    """The body of one request, which is read on demand."""

    def __init__(self, request: web.BaseRequest, share: BodyShare, idle_seconds: float) -> None:
        self._request = request
        self._share = share
        self._idle_seconds = idle_seconds

    async def read(self) -> bytes:
        """Read the whole body.

        Raises errors.RequestEntityTooLarge, errors.TooManyRequests if the budget is used up, and
        other ApiErrors if the body is cut short or has a Content-Encoding.
        """
        request = self._request
        if not request.can_read_body:
            return b""
        _check_encoding(request.headers.get("Content-Encoding", ""))
        if (request.content_length or 0) > bodies.MAX_BODY:
            raise errors.RequestEntityTooLarge(limit=bodies.MAX_BODY)
        await self._send_continue()
        body = bytearray()
        while piece := await self._next_piece():
            body += piece
            if len(body) > bodies.MAX_BODY:
                raise errors.RequestEntityTooLarge(limit=bodies.MAX_BODY)
            self._share.grow(len(body))
            if request.content.at_eof():
                break
        return bytes(body)

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the body as it arrives, without limiting its size or encoding."""
        if self._request.can_read_body:
            await self._send_continue()
            while piece := await self._next_piece():
                yield piece

    async def _send_continue(self) -> None:
        if self._request.headers.get("Expect", "").lower() == "100-continue":
            await self._request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")

    async def _next_piece(self) -> bytes:
        content = self._request.content
        try:
            if content.is_eof():  # all of it has come: most often with the head
                return content.read_nowait()
            async with asyncio.timeout(self._idle_seconds):
                return await content.readany()
        except TimeoutError:
            text = f"the request body stalled for {self._idle_seconds:g} s"
            raise ApiError(text, code=408, reason="Timeout") from None
        except web.RequestPayloadError as error:
            raise errors.BadRequest(f"the request body ended early: {error}") from error


def _check_encoding(encoding: str) -> None:
    """Reject compressed bodies, which could expand beyond the size limit."""
    if encoding.lower() not in ("", "identity"):
        raise ApiError(
            f"the body of the request is encoded as {encoding!r}, which is not supported",
            code=415,
            reason=errors.UnsupportedMediaType.REASON,
        )
