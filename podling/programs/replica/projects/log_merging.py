"""Asks the nodes for a project's logs, and merges their answers in time order.

Only one piece of each node's answer is held, so a slow client slows the nodes down.
"""

import asyncio
import bisect
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from typing import Final

import msgspec

from podling.aiokit.timing.clock import WallClock
from podling.controlplane.apiserver.rest.handlers.logs import NodeAddress, NodeLogs
from podling.kube.objects import kept_logs
from podling.kube.objects.kept_logs import LINE_START, MARK_END, Head, Line, Position, Request

ANSWER_SECONDS: Final = 3.0
UNREADY_SECONDS: Final = 1.0
"""How long a node that is not Ready may take to begin its answer."""
SILENCE_SECONDS: Final = 15.0
"""The longest pause within an answer."""


class NodeAnswer:
    """The lines of one node. Afterwards, it has either a `position` or a `failure`."""

    def __init__(
        self, nodes: NodeLogs, address: NodeAddress, request: Request, *, is_ready: bool
    ) -> None:
        self.node = address.node
        self.lines: list[bytes] = []
        self.count = 0
        self.position: Position | None = None
        self.failure = ""
        self._pieces = self._read(nodes, address, request)
        self._patience = ANSWER_SECONDS if is_ready else UNREADY_SECONDS
        self._has_begun = False
        self._rest = b""

    @property
    def has_ended(self) -> bool:
        return self.position is not None or bool(self.failure)

    async def fill(self) -> None:
        """Wait until there are lines, or the answer has ended."""
        try:
            while not self.lines and not self.has_ended:
                async with asyncio.timeout(SILENCE_SECONDS if self._has_begun else self._patience):
                    self._take(await anext(self._pieces))
        except OSError, StopAsyncIteration, msgspec.DecodeError:
            self.failure = (
                f"the answer of {self.node} broke off, so its later lines are missing"
                if self._has_begun
                else f"{self.node} cannot be reached, so its lines are missing"
            )

    async def close(self) -> None:
        await self._pieces.aclose()

    def _take(self, piece: bytes) -> None:
        *lines, self._rest = (self._rest + piece).split(b"\n")
        for line in filter(None, lines):
            if line.startswith(LINE_START):
                self.lines.append(line)
            elif line.startswith(b"{"):
                self.count = msgspec.json.decode(line, type=Head).count
            else:
                self.position = msgspec.json.decode(line, type=Position)

    async def _read(
        self, nodes: NodeLogs, address: NodeAddress, request: Request
    ) -> AsyncGenerator[bytes]:
        query = {"request": msgspec.json.encode(request).decode()}
        async with nodes.open(address, kept_logs.PATH, query) as stream:
            self._has_begun = True
            if stream.status == 404:
                self.failure = f"{self.node} keeps no logs until it gets: podling upgrade"
            elif stream.status != 200:
                self.failure = (
                    f"{self.node} answers with status {stream.status}, so its lines are missing"
                )
            yield b""
            async for piece in stream.pieces():
                yield piece


async def merged(
    answers: Sequence[NodeAnswer], tail: int, clock: WallClock
) -> AsyncIterator[bytes]:
    """Yield the encoded lines of all answers, or the last `tail`, and a mark for each failure."""
    await asyncio.gather(*(each.fill() for each in answers))
    surplus = max(0, sum(each.count for each in answers) - tail) if tail >= 0 else 0
    active, time = list(answers), ""
    while active:
        for answer in [each for each in active if not each.lines]:
            await answer.fill()
            if not answer.lines:
                active.remove(answer)
                if answer.failure:
                    first = min((it.lines[0] for it in active if it.lines), default=b"")
                    time = time or _time(first) or kept_logs.stamp(clock())
                    mark = Line(time, answer.failure, node=answer.node, is_mark=True)
                    yield msgspec.json.encode(mark) + b"\n"
        lines, skipped = _certain(active), 0
        while surplus and skipped < len(lines):
            surplus -= not lines[skipped].endswith(MARK_END)
            skipped += 1
        if lines := lines[skipped:]:
            time = _time(lines[-1])
            yield b"\n".join([*lines, b""])


def _certain(active: Sequence[NodeAnswer]) -> list[bytes]:
    """Take the lines that no node can still precede."""
    horizon = min((each.lines[-1] for each in active), default=b"")
    taken: list[bytes] = []
    for each in active:
        end = len(each.lines) if each.lines[-1] == horizon else bisect.bisect(each.lines, horizon)
        taken += each.lines[:end]
        del each.lines[:end]
    return sorted(taken)


def _time(line: bytes) -> str:
    return line.removeprefix(LINE_START).partition(b'"')[0].decode()
