"""Holds back an upload without a length until it is complete, so that it can be sent with one.

WSGI, CGI and PHP applications read a chunked body as an empty one. But a client may also be
streaming, and wait for a response before it goes on, so no upload is held for long.
"""

import asyncio
from collections.abc import Callable

from podling.proxy.http_core import limits
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.messages import Request
from podling.proxy.http_core.table import Backend, Protocol

_STREAMING_TYPES = (b"application/grpc", b"application/connect+")


def needs_length(
    forwarding: Forwarding, request: Request, backend: Backend, *, transparent: bool
) -> bool:
    """Whether a request without a length goes out in HTTP/1.1, and is not known to be a stream."""
    assert backend.target is not None
    protocol = backend.protocol or forwarding.balancers.get(backend.target).endpoints.protocol
    if protocol is Protocol.HTTP2 or (transparent and request.version == "2"):
        return False
    return not (request.header(b"content-type") or b"").startswith(_STREAMING_TYPES)


class HeldUpload:
    """Counts the size and the time of one upload. It calls `release` once, unless it is closed."""

    def __init__(
        self, forwarding: Forwarding, release: Callable[[], None], *, transparent: bool
    ) -> None:
        self.holding = True
        self._forwarding = forwarding
        self._release = release
        self._size = 0
        # Between services, a stream must not be delayed just because it never pauses.
        self._waits_for_pause = not transparent
        self._seconds = forwarding.limits.mesh_upload if transparent else forwarding.limits.upload
        self._due = forwarding.loop.time() + self._seconds
        self._timer: asyncio.TimerHandle = forwarding.loop.call_later(self._seconds, self._check)

    def grew(self, size: int) -> None:
        forwarding = self._forwarding
        self._size += size
        forwarding.held_bytes += size
        if self._waits_for_pause:
            self._due = forwarding.loop.time() + self._seconds
        # A small body takes no more than any request may, so others cannot take its length away.
        is_crowded = forwarding.held_bytes > limits.UPLOADS_BYTES
        if self._size > (limits.BUFFER_BYTES if is_crowded else limits.UPLOAD_BYTES):
            self.release()

    def release(self) -> None:
        if self.holding:
            self.holding = False
            self._timer.cancel()
            self._release()

    def close(self) -> None:
        """Give back its share of the memory, which it needs until the endpoint has read it."""
        self.holding = False
        self._timer.cancel()
        self._forwarding.held_bytes -= self._size

    def _check(self) -> None:
        left = self._due - self._forwarding.loop.time()
        if left > 0:
            self._timer = self._forwarding.loop.call_later(max(left, 0.001), self._check)
        else:
            self.release()
