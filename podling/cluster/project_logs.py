"""The request for a project's logs, `GET /podling/v1/projects/NAMESPACE/logs`, and its client.

The parameters are the fields of `Query`. The response is a stream of `Line`s in time order and then
an `End`, each a line of JSON. To follow the logs, the client asks again and again with the cursor
of the last `End`. So no state lies in a connection, and any API server can go on.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from datetime import datetime
from typing import Final

import msgspec
from msgspec.structs import replace

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster import project_api
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import kept_logs
from podling.kube.objects.errors import ApiError
from podling.kube.objects.kept_logs import Line as Line
from podling.kube.objects.project_code import LOGS

TAIL_MAX: Final = 100_000
SEARCH_MAX: Final = 1000
POLL_SECONDS: Final = 1.0
_END_START: Final = b'{"cursor":'


class Query(msgspec.Struct, frozen=True, omit_defaults=True):
    service: str = ""
    since: float = 0.0
    """The Unix time of the earliest line."""
    release: int = 0
    search: str = ""
    tail: int = -1
    """How many of the last lines to begin with, or -1 for all."""
    follow: bool = False
    cursor: str = ""
    """A `Cursor` in JSON, which `read` sets. It takes the place of `tail`."""


class Cursor(msgspec.Struct, frozen=True, array_like=True):
    since: float
    """The time from which a node without a position is read."""
    positions: dict[str, kept_logs.Position]


class End(msgspec.Struct, frozen=True):
    cursor: Cursor
    failed: list[str]
    """The nodes that have not answered in full. Their positions have not moved."""


async def read(
    client: Client, project: str, query: Query, pause: float = POLL_SECONDS
) -> AsyncGenerator[list[Line]]:
    """Yield the lines in batches, as they arrive. Raises ApiError and TransportError.

    Once a query that follows has had an answer, it outlasts the failures that may pass.
    """
    progress = _Progress(query)
    while True:
        try:
            async with aclosing(_ask(client, project, progress.next_query())) as answer:
                async for part in answer:
                    if lines := progress.end(part) if isinstance(part, End) else progress.new(part):
                        yield lines
        except (ApiError, TransportError) as error:
            may_pass = isinstance(error, TransportError) or error.code == 429 or error.code >= 500
            if not (may_pass and progress.has_begun):
                raise
            if lines := progress.interrupted():
                yield lines
            if not query.follow:
                raise
        if not query.follow:
            return
        await asyncio.sleep(pause)


async def _ask(client: Client, project: str, query: Query) -> AsyncGenerator[list[Line] | End]:
    parameters = {name: str(each) for name, each in msgspec.to_builtins(query).items()}
    decoder, rest, end = msgspec.json.Decoder(Line), b"", b""
    async with client.stream(project_api.path(project, LOGS), parameters) as stream:
        async for piece in stream:
            whole, _, rest = (rest + piece).rpartition(b"\n")
            if (last := whole.rpartition(b"\n"))[2].startswith(_END_START):
                whole, _, end = last
            if lines := decoder.decode_lines(whole):
                yield lines
    if not end:
        raise TransportError("the logs broke off")
    yield msgspec.json.decode(end, type=End)


class _Progress:
    """Knows what to ask for next, and leaves out what an incomplete answer has already given."""

    def __init__(self, query: Query) -> None:
        self._query = query
        self.has_begun = False
        self._is_interrupted = False
        self._first = ""
        """The time of the first line of a tail, until an answer is complete."""
        self._failed: list[str] = []
        self._latest: dict[tuple[str, str], str] = {}
        """The time of the last line of each node's pods since the node's position has moved."""
        self._repeated: dict[tuple[str, str], str] = {}
        self._marks: set[Line] = set()

    def next_query(self) -> Query:
        self._repeated = dict(self._latest)
        if self._first:  # The tail has moved on meanwhile.
            since = datetime.fromisoformat(self._first).timestamp()
            self._query = replace(self._query, tail=-1, since=since)
        return replace(self._query, follow=False)

    def new(self, lines: list[Line]) -> list[Line]:
        self.has_begun, self._is_interrupted = True, False
        if not self._query.follow:
            return lines
        fresh = []
        for line in lines:
            if line.is_mark:
                if (mark := replace(line, time="")) not in self._marks:
                    self._marks.add(mark)
                    fresh.append(line)
            elif line.time > self._repeated.get(source := (line.node, line.pod), ""):
                self._latest[source] = line.time
                if self._query.tail >= 0:
                    self._first = self._first or line.time
                fresh.append(line)
        return fresh

    def end(self, end: End) -> list[Line]:
        self.has_begun, self._is_interrupted = True, False
        self._query = replace(self._query, tail=-1, cursor=msgspec.json.encode(end.cursor).decode())
        self._first = ""
        self._latest = {it: time for it, time in self._latest.items() if it[0] in end.failed}
        self._marks = {each for each in self._marks if each.node in end.failed}
        back = [it for it in self._failed if it not in end.failed]
        self._failed = end.failed
        return [_mark(f"{node} answers again", node) for node in back]

    def interrupted(self) -> list[Line]:
        was_interrupted, self._is_interrupted = self._is_interrupted, True
        outlook = "trying again" if self._query.follow else "the later lines are missing"
        return [] if was_interrupted else [_mark(f"the cluster has stopped answering; {outlook}")]


def _mark(text: str, node: str = "") -> Line:
    return Line(kept_logs.stamp(system_wall_clock()), text, node=node, is_mark=True)
