"""The bodies of requests as they come over a connection: bounded in size, in time and together."""

import asyncio
from collections.abc import AsyncIterator
from typing import Self

from aiohttp import web

from podling.controlplane.apiserver.request import bodies
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

UNCOUNTED = 64 << 10
"""Bytes of each body that need no budget: requests are counted before their bodies are read. So
Leases are renewed even when large bodies have taken all there is."""


class BodyBudget:
    """Bytes that all bodies may have together."""

    def __init__(self, bytes_max: int) -> None:
        self.left = bytes_max


class BodyShare:
    """What one body takes of a budget, until the context is left."""

    def __init__(self, budget: BodyBudget) -> None:
        self._budget = budget
        self._taken = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._budget.left += self._taken
        self._taken = 0

    def grow(self, size: int) -> None:
        """The body has come to `size` bytes. Raises errors.TooManyRequests if there is no room."""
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
        """All of it.

        Raises errors.RequestEntityTooLarge, errors.TooManyRequests if there is no room for it now,
        and other ApiErrors if it breaks off or is encoded.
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
        """As it comes, however large and in whichever encoding."""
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
            text = f"no more of the body came within {self._idle_seconds:g} s"
            raise ApiError(text, code=408, reason="Timeout") from None
        except web.RequestPayloadError as error:
            raise errors.BadRequest(f"the body of the request broke off: {error}") from error


def _check_encoding(encoding: str) -> None:
    """A compressed body would be larger than it is, so none is accepted."""
    if encoding.lower() not in ("", "identity"):
        raise ApiError(
            f"the body of the request is encoded as {encoding!r}, which is not supported",
            code=415,
            reason=errors.UnsupportedMediaType.REASON,
        )
