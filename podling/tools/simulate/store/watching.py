"""A simulated watch client that detects missing, duplicate and wrong events."""

import asyncio
from collections.abc import Callable, Sequence

from podling.controlplane.store import errors
from podling.controlplane.store.key_values import Event
from podling.controlplane.store.machine.mvcc import in_range
from podling.controlplane.store.requests import WatchCreateRequest, WatchResponse
from podling.tools.simulate.store.clients import (
    ADMINISTRATOR,
    Clients,
    Lost,
    Unavailable,
    identify,
)
from podling.tools.simulate.store.committed_history import CommittedHistory
from podling.tools.simulate.store.member import Member, SimulatedServer
from podling.tools.simulate.traces import Trace

RETRY = 0.3
"""Seconds before a broken watch is resumed on another member."""

INVARIANT = "watches are complete and in order"


class Watching:
    """A watch that runs forever. When it breaks, it resumes on another member where it left off."""

    def __init__(
        self,
        name: str,
        span: tuple[bytes, bytes],
        start: int,
        clients: Clients,
        history: CommittedHistory,
        trace: Trace,
    ) -> None:
        """`start` is the first revision to watch, or 0 to start at the current one."""
        self.name = name
        self._span = span
        self._next = start
        """The first revision not yet completely received, or 0 if that is not known yet."""
        self._clients = clients
        self._history = history
        self._trace = trace
        self._attempt = 0

    @property
    def is_complete(self) -> bool:
        """Whether the watch has received every committed event in its range."""
        return self._next > 0 and not self._expected(self._history.revision)

    async def run(self, members: Sequence[Member], member: Member) -> None:
        while True:
            self._attempt += 1
            attempt = self._attempt
            try:
                await self._clients.follow(
                    member, lambda server, emit: self._read(server, emit), self._receiver(attempt)
                )
            except (Unavailable, Lost, errors.StoreError) as error:
                self._trace.note("watch-lost", f"{self.name} at {member.name}: {error!r}")
            self._attempt += 1
            member = members[member.number % len(members)]
            await asyncio.sleep(RETRY)

    async def _read(self, server: SimulatedServer, emit: Callable[[WatchResponse], None]) -> None:
        """Forward every watch response until the stream ends. Runs on the member's event loop."""
        user = await identify(server, ADMINISTRATOR)
        stream = server.store.watch_stream()
        try:
            request = WatchCreateRequest(*self._span, start_revision=self._next)
            stream.create(request, user=user)
            while True:
                response = await stream.next()
                emit(response)
                if response.canceled:
                    return
        finally:
            stream.close()

    def _receiver(self, attempt: int) -> Callable[[WatchResponse], None]:
        def receive(response: WatchResponse) -> None:
            # Ignore late responses from an earlier stream.
            if attempt == self._attempt:
                self._take(response)

        return receive

    def _take(self, response: WatchResponse) -> None:
        if response.created:
            self._next = self._next or response.revision + 1
        elif response.compact_revision:
            if response.compact_revision <= self._next:
                self._fail(f"cancelled as compacted, but {self._next} is available", response)
            self._next = response.compact_revision
        elif response.events:
            self._compare(response)

    def _compare(self, response: WatchResponse) -> None:
        last = response.events[-1].kv.mod_revision
        expected = self._expected(last)
        received = [(event.kv, event.deleted) for event in response.events]
        if received != [(event.kv, event.deleted) for event in expected]:
            self._fail(f"received {received}, but there was {expected}", response)
        self._next = max(self._next, last + 1)

    def _expected(self, last: int) -> list[Event]:
        return [
            event
            for revision in range(self._next, last + 1)
            for event in self._history.events.get(revision, ())
            if in_range(event.kv.key, *self._span)
        ]

    def _fail(self, text: str, response: WatchResponse) -> None:
        self._trace.fail(INVARIANT, f"{self.name} from {self._next} on: {text} ({response})")
