"""Builds list responses: a short list is sent whole, a long one is streamed while it is
rendered.
"""

from collections.abc import Iterator
from itertools import chain, islice

from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork
from podling.controlplane.apiserver.request import negotiation
from podling.controlplane.apiserver.request.messages import ApiResponse, Sink
from podling.controlplane.apiserver.rest.rendering import Form
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.watch_cache.object_lists import Page

FIRST_PIECES = 3
"""The number of pieces that are rendered before the response begins. A list that needs no more (its
head, one piece of objects and its end) is sent whole.
"""
BYTES_OF_A_VALUE = 32
"""The assumed minimum size in bytes of a JSON value in a stored object."""


async def respond(
    pieces: Iterator[bytes], content_type: str, heavy: HeavyWork, weight: int
) -> ApiResponse:
    """Return a response that sends `pieces`; `weight` is the cost of rendering the heaviest."""
    begun, rest = await heavy.run(weight, _first_piece, pieces)
    if rest is None:
        return ApiResponse(200, begun, content_type=content_type)
    stream = _Pieces(begun, rest, heavy, weight).write
    return ApiResponse(200, content_type=content_type, stream=stream)


class _Pieces:
    """Renders and streams the remaining pieces of a long list."""

    def __init__(self, begun: bytes, rest: Iterator[bytes], heavy: HeavyWork, weight: int) -> None:
        self._begun = begun
        self._rest = rest
        self._heavy = heavy
        self._weight = weight

    async def write(self, sink: Sink) -> None:
        sink.write(self._begun)
        turn = self._heavy.turn()
        while True:
            await turn.step()
            piece = await self._heavy.run(self._weight, next, self._rest, b"")
            if not piece:
                return
            sink.write(piece)
            await sink.drain()


def piece_weight(form: Form, page: Page) -> int:
    """Estimate the cost of rendering the heaviest piece of a list page, in JSON values."""
    sizes = (len(entry.value) for entry in page.entries)
    if form.accepted.media_type == negotiation.PROTOBUF:
        return sum(sizes) // BYTES_OF_A_VALUE  # There is one piece.
    if form.is_stored:
        return 0
    converted = (not encoded.has_version(form.resource.kind, each.value) for each in page.entries)
    if form.resource.waits and any(converted):
        return WAITS
    return max(sizes, default=0) // BYTES_OF_A_VALUE


def _first_piece(pieces: Iterator[bytes]) -> tuple[bytes, Iterator[bytes] | None]:
    """Render the start of a list. Returns it with the remaining pieces, or with None."""
    begun = list(islice(pieces, FIRST_PIECES))
    more = next(pieces, None)
    if more is None:
        return b"".join(begun), None
    return b"".join(begun), chain((more,), pieces)
