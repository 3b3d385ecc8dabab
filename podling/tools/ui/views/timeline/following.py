"""Reads the trace streams of a cluster's replicas into a `History`."""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncGenerator, Callable, Mapping
from typing import Final

import orjson

from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.ui.session import Session
from podling.tools.ui.views.timeline.history import History

WRITES, WRITERS = "/podling/v1/writes", "/podling/v1/writers"
REVISIONS_MAX: Final = 12_000
"""How far back the timeline begins, at most."""
SILENCE_SECONDS: Final = 4.0
"""Seconds of silence after which a stream is broken. A healthy one sends a record every second."""
RETRY_SECONDS: Final = 0.5
REFUSED_SECONDS: Final = 10.0
NOT_ALLOWED: Final = (
    "The timeline shows every object, so it is only for administrators. Run `podling ui` with the "
    "cluster's own kubeconfig."
)
UNREACHABLE: Final = (
    "The cluster cannot be reached, or has lost its quorum. `podling status` tells more."
)
NOT_OFFERED: Final = "This API server has no trace of its writes."

#: Returns an object as the timeline may show it.
Shown = Callable[[Object], Object]


async def records(client: Client, path: str, **query: object) -> AsyncGenerator[list[Object]]:
    """Yield a stream's records as they arrive. Raises ApiError or TransportError."""
    wanted: Mapping[str, str] = {name: str(value).lower() for name, value in query.items()}
    async with client.stream(path, wanted) as stream:
        pieces, rest = aiter(stream), b""
        while True:
            try:
                async with asyncio.timeout(SILENCE_SECONDS):
                    piece = await anext(pieces, None)
            except TimeoutError:
                raise TransportError(f"nothing arrived for {SILENCE_SECONDS:g} s") from None
            if piece is None:
                return
            *lines, rest = (rest + piece).split(b"\n")
            found = []
            for line in lines:
                with contextlib.suppress(orjson.JSONDecodeError):
                    found.append(orjson.loads(line))
            if found and found[-1]["type"] == "error":
                raise TransportError(found[-1]["message"])
            yield found
            await asyncio.sleep(0)  # A long history must not hold up the other views.


def error_message(error: Exception) -> str:
    if isinstance(error, errors.Forbidden):
        return NOT_ALLOWED
    if isinstance(error, ApiError) and error.code == errors.NotFound.CODE:
        return NOT_OFFERED
    if isinstance(error, TransportError):
        return UNREACHABLE
    return f"The cluster's writes cannot be read: {error}"


class Follower:
    """Keeps a `History` current. All replicas have all writes, but each knows only its writers."""

    def __init__(
        self, session: Session, after: int = 0, last: int = REVISIONS_MAX, shown: Shown = dict
    ) -> None:
        """It begins after the revision `after`, and at most `last` revisions ago."""
        self.history = History()
        """It is replaced if the cluster turns out to be a new one."""
        self.problem = ""
        self.revision = after
        """All writes up to this revision have been read."""
        self.is_current = False
        self._session = session
        self._last = last
        self._shown = shown
        self._target = 0
        self._news = asyncio.Event()

    @property
    def news(self) -> asyncio.Event:
        """An event that is set at the next change."""
        return self._news

    async def follow_writes(self) -> None:
        replicas, failures = self._session.replicas.values(), 0
        for turn in itertools.count():
            client = list(replicas)[turn % len(replicas)]  # Replicas may join and leave.
            before = self._news
            try:
                await self.read_writes(client, follow=True)
            except (ApiError, TransportError) as error:
                failures = failures + 1 if before is self._news else 1
                if failures >= len(replicas):
                    self.problem = error_message(error)
                    self.announce()
            if not 0 < failures < len(replicas):
                await asyncio.sleep(RETRY_SECONDS)

    async def follow_writers(self, client: Client) -> None:
        while True:
            seconds = RETRY_SECONDS
            try:
                await self.read_writers(client, follow=True)
            except (ApiError, TransportError) as error:  # `follow_writes` tells the user.
                is_refusal = error_message(error) in (NOT_ALLOWED, NOT_OFFERED)
                seconds = REFUSED_SECONDS if is_refusal else seconds
            await asyncio.sleep(seconds)

    async def read_writes(self, client: Client, *, follow: bool) -> None:
        """Continue after the last complete revision. Raises ApiError or TransportError."""
        stream = records(client, WRITES, after=self.revision, last=self._last, follow=follow)
        async with contextlib.aclosing(stream):
            async for found in stream:
                for record in found:
                    if record["type"] == "start" and record["revision"] < self.revision:
                        self.history, self.revision = History(), 0
                        return
                    self.take(record)
                self.problem = ""
                self.announce()

    async def read_writers(self, client: Client, *, follow: bool) -> None:
        """Raises ApiError or TransportError."""
        async with contextlib.aclosing(records(client, WRITERS, follow=follow)) as stream:
            async for found in stream:
                before = self.history.version
                for record in found:
                    if record["type"] == "writer":
                        self.take(record)
                if self.history.version != before:
                    self.announce()

    def take(self, record: Object) -> None:
        match record["type"]:
            case "start":
                if record["after"] > self.revision or not self.history.version:
                    self.history.after = record["after"]
                self._target = record["revision"]
            case "write":
                states = {at: self._shown(record[at]) for at in ("old", "new") if record.get(at)}
                self.history.add_write(record | states)
            case "writer":
                self.history.add_writer(record)
            case "progress":
                self.revision = max(self.revision, record["revision"])
                self.history.now = record["time"]
                self.is_current = self.revision >= self._target

    def announce(self) -> None:
        """Wake those who wait for `news`."""
        self._news.set()
        self._news = asyncio.Event()

    def state(self) -> Object:
        """Return what the page shows beside the rows: see `State` in its `rows.js`."""
        history = self.history
        return {
            "problem": self.problem,
            "isCurrent": self.is_current,
            "after": history.after,
            "oldest": history.oldest(),
            "busy": history.busiest() if self.is_current else [],
        }
