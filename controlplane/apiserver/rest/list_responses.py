"""Builds list responses: a short list is sent whole, a long one is streamed while it is
rendered.
"""

from collections import deque
from collections.abc import Iterator
from itertools import islice

from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork
from podling.controlplane.apiserver.request import negotiation
from podling.controlplane.apiserver.request.messages import ApiResponse, Sink
from podling.controlplane.apiserver.rest import rendering
from podling.controlplane.apiserver.rest.rendering import Form
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.users import User
from podling.controlplane.apiserver.watch_cache.object_lists import Page
from podling.controlplane.apiserver.watch_cache.watchers import UnsentBudget, is_component

FIRST_PIECES = 3
"""The number of pieces that are rendered before the response begins. A list that needs no more (its
head, one piece of objects and its end) is sent whole.
"""
BYTES_OF_A_VALUE = 32
"""The assumed minimum size in bytes of a JSON value in a stored object."""
WRITE_BYTES = 256 << 10
"""The most bytes that are written, and perhaps compressed, in one step."""


class ListResponses:
    """Renders the lists of one server, whose unsent pieces count against its budget."""

    def __init__(self, heavy: HeavyWork, budget: UnsentBudget) -> None:
        self._heavy = heavy
        self._budget = budget

    async def respond(self, form: Form, page: Page, user: User) -> ApiResponse:
        if not form.is_stored:
            await self._heavy.turn().step()
        body = _Body(self._heavy, piece_weight(form, page), self._budget, is_component(user))
        return await body.respond(rendering.render_list(form, page), form.accepted.content_type)


async def respond(
    pieces: Iterator[bytes], content_type: str, heavy: HeavyWork, weight: int
) -> ApiResponse:
    """Return a response that sends `pieces`; `weight` is the cost of rendering the heaviest.

    It is never cut off, so it suits a request that cannot be repeated.
    """
    return await _Body(heavy, weight).respond(pieces, content_type)


class _Body:
    """Renders and streams the pieces of a list. It is a `Holder` while it waits for its client."""

    taken = 0
    """The budget follows each wait anew, so there is no progress to report."""

    def __init__(
        self,
        heavy: HeavyWork,
        weight: int,
        budget: UnsentBudget | None = None,
        is_ours: bool = False,
    ) -> None:
        self.is_ours = is_ours
        self._heavy = heavy
        self._weight = weight
        self._budget = budget
        self._ready: deque[bytes] = deque()
        """The rendered pieces, of which the first is being written."""
        self._rest: Iterator[bytes] = iter(())
        self._sink: Sink | None = None
        self._is_cut_off = False

    @property
    def backlog(self) -> int:
        return sum(map(len, self._ready)) + (self._sink.buffered if self._sink else 0)

    def cut_off(self) -> None:
        assert self._sink is not None
        self._is_cut_off = True
        self._sink.abort()

    async def respond(self, pieces: Iterator[bytes], content_type: str) -> ApiResponse:
        self._ready = await self._heavy.run(self._weight, deque, islice(pieces, FIRST_PIECES + 1))
        if len(self._ready) <= FIRST_PIECES:
            return ApiResponse(200, b"".join(self._ready), content_type=content_type)
        self._rest = pieces
        return ApiResponse(200, content_type=content_type, stream=self._write)

    async def _write(self, sink: Sink) -> None:
        self._sink, turn = sink, self._heavy.turn()
        try:
            while self._ready:
                for start in range(0, len(self._ready[0]), WRITE_BYTES):
                    await turn.step()
                    sink.write(self._ready[0][start : start + WRITE_BYTES])
                    await self._drain(sink)
                    if self._is_cut_off:
                        return
                self._ready.popleft()
                if not self._ready:
                    await turn.step()
                    self._ready = await self._heavy.run(self._weight, deque, islice(self._rest, 1))
        finally:
            self._ready.clear()
            self._rest = iter(())

    async def _drain(self, sink: Sink) -> None:
        if self._budget is None:
            return await sink.drain()
        self._budget.add(self)
        try:
            await sink.drain()
        finally:
            self._budget.discard(self)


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
