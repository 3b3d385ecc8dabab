"""The outgoing link from this member to one peer: a stream that is reopened whenever it breaks."""

import asyncio
import logging
import random
from collections import deque
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.rpc.client import Channel, ClientCall, NotListening
from podling.aiokit.rpc.framing import RpcError
from podling.aiokit.timing.backoff import Backoff
from podling.controlplane.raft.messages import AppendRequest, InstallSnapshot, Message, size_of
from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers import wire
from podling.controlplane.replica.peers.peer_security import (
    REFUSED_KEY,
    REMOVED,
    CallerCheck,
    open_channel,
    peer_address,
)
from podling.controlplane.replica.peers.snapshot_sender import SnapshotNotSent, SnapshotSender
from podling.controlplane.replica.transport import QueryFailed, SnapshotFile

log = logging.getLogger(__name__)

MAX_QUEUED_MESSAGES = 4096
MAX_QUEUED_BYTES = 32 * 1024 * 1024
BATCH_BYTES = 2 * 1024 * 1024
"""Most entry bytes in one batch, unless a single message has more."""
CONNECT_TIMEOUT = 2.0
"""Seconds before a connection attempt times out."""
MAX_WARNINGS = 5
"""Most warnings logged about one peer until it is reached again."""


@dataclass(frozen=True, slots=True)
class LinkEvents:
    """Callbacks of a link; each gets the peer's id."""

    opened: Callable[[int], None]
    lost: Callable[[int], None]
    """Called when messages were dropped or the stream broke."""
    refused: Callable[[int], None]
    """Called when no process listens at the peer's address."""
    removed: Callable[[int], None]
    """Called when the peer reports that this member was removed."""


class PeerLink:
    """Sends Raft messages to one peer, in order and in batches."""

    def __init__(
        self,
        peer: int,
        member: Member,
        caller_check: CallerCheck,
        events: LinkEvents,
        rng: random.Random,
        failures_before_warning: int,
    ) -> None:
        self._failures_before_warning = failures_before_warning
        self._peer = peer
        self._member = member
        self._caller_check = caller_check
        self._name = member.name or f"{peer:x}"
        self._urls = deque(member.peer_urls)
        """The peer's URLs, with the one in use first."""
        self._events = events
        self._backoff = Backoff(first=0.0125, cap=1.0, rng=rng)
        self._queue: deque[tuple[Message, int]] = deque()
        self._queued_bytes = 0
        self._call: ClientCall | None = None
        self._backlog = asyncio.Event()
        """Set while the stream is too full for the queued messages."""
        self._reconnect = asyncio.Event()
        self._warned: set[str] = set()
        self._failures = 0
        self.version = caller_check.wire_version
        """The wire version agreed with the peer while the stream is open."""

    @property
    def open(self) -> bool:
        return self._call is not None

    def is_for(self, member: Member) -> bool:
        """Whether this link's peer name and URLs match `member`, so that it can be kept."""
        mine = self._member
        return (mine.name, mine.peer_urls) == (member.name, member.peer_urls)

    def send(self, message: Message) -> None:
        """Queue a message for `flush`. If the queue is full, drop it and report the loss."""
        size = _size(message)
        full = len(self._queue) >= MAX_QUEUED_MESSAGES
        if full or (self._queue and self._queued_bytes + size > MAX_QUEUED_BYTES):
            self._events.lost(self._peer)
            return
        self._queue.append((message, size))
        self._queued_bytes += size

    def flush(self) -> None:
        """Send the queued messages now, as far as the stream is open and has room."""
        if (call := self._call) is None or not self._queue:
            return
        while self._queue and not call.full:
            call.send_now(wire.encode_batch(self._next_batch(), self.version).SerializeToString())
        if self._queue:
            self._backlog.set()

    def reconnect_now(self) -> None:
        """Skip the reconnect delay, because the peer is known to be up."""
        self._reconnect.set()

    async def run(self) -> None:
        """Connect and send messages, reconnecting after every failure, until cancelled."""
        while True:
            try:
                reason = await self._session()
            except RpcError as error:
                reason = reason_of(error)
                if isinstance(error, NotListening):
                    self._events.refused(self._peer)
                elif (REFUSED_KEY, REMOVED) in error.metadata:
                    self._events.removed(self._peer)
            except TimeoutError as error:
                reason = reason_of(error)
            self._broken(reason)
            self._urls.rotate(-1)
            await self._pause()

    async def send_snapshot(self, message: InstallSnapshot, file: SnapshotFile) -> bool:
        """Stream a snapshot file over separate calls, and return whether the peer received it."""
        try:
            await SnapshotSender(self._channel, self._caller_check, message, file).send()
        except SnapshotNotSent as error:
            index = message.snapshot.index
            log.warning("snapshot at %d not sent to %s: %s", index, self._name, error)
            return False
        return True

    async def query(self, request: bytes, timeout: float, reach: float) -> bytes:
        """See `GrpcTransport.query`."""
        metadata = self._caller_check.call_metadata(self._peer)
        question = pb.Question(data=request).SerializeToString()
        deadline = asyncio.get_running_loop().time() + timeout
        reach = min(reach, timeout)
        late = f"it was not reached within {reach:g} s"
        try:
            async with asyncio.timeout(reach) as limit, self._channel() as channel:
                call = channel.ask(wire.SERVICE + "Ask", question, metadata)
                # A live peer acknowledges at once; the answer itself may take longer.
                await call.initial_metadata()
                limit.reschedule(deadline)
                late = f"no response within {timeout:g} s"
                return wire.parse(pb.Answer, await call.receive_only()).data
        except RpcError as error:
            raise QueryFailed(reason_of(error)) from error
        except TimeoutError as error:
            raise QueryFailed(late) from error

    def _channel(self) -> AbstractAsyncContextManager[Channel]:
        url = self._urls[0] if self._urls else ""
        return open_channel(url, self._caller_check.tls, self._member.name)

    @property
    def _address(self) -> str:
        return peer_address(self._urls[0], None).address if self._urls else ""

    async def _session(self) -> str:
        """Run one stream until it ends or breaks, and return the reason."""
        async with (
            asyncio.timeout(CONNECT_TIMEOUT) as limit,
            self._channel() as channel,
            TaskSet(f"peer-{self._name}") as tasks,
        ):
            metadata = self._caller_check.call_metadata(self._peer)
            call = channel.begin(wire.SERVICE + "Messages", metadata)
            self.version = self._caller_check.common_version(await call.initial_metadata())
            limit.reschedule(None)
            self._call = call
            tasks.spawn(self._send_backlog(call), name="backlog")
            self._opened()
            async for _ in call:
                pass
        return "the peer ended the stream"

    async def _send_backlog(self, call: ClientCall) -> None:
        while True:
            await call.drain()
            self._backlog.clear()
            self.flush()
            await self._backlog.wait()

    def _next_batch(self) -> list[Message]:
        batch: list[Message] = []
        size = 0
        while self._queue and (not batch or size + self._queue[0][1] <= BATCH_BYTES):
            message, its_size = self._queue.popleft()
            size += its_size
            batch.append(message)
        self._queued_bytes -= size
        return batch

    def _opened(self) -> None:
        log.info("connected to %s at %s", self._name, self._address)
        self._backoff.reset()
        self._warned.clear()
        self._failures = 0
        self._events.opened(self._peer)

    def _broken(self, reason: str) -> None:
        self._failures += 1
        if self.open:
            log.info("lost %s at %s: %s", self._name, self._address, reason)
        elif self._failures >= self._failures_before_warning:
            self._warn_once(reason)
        self._call = None
        self._queue.clear()
        self._queued_bytes = 0
        self._events.lost(self._peer)

    def _warn_once(self, reason: str) -> None:
        """Log each reason for failing to connect once, not at every attempt."""
        if reason not in self._warned and len(self._warned) < MAX_WARNINGS:
            self._warned.add(reason)
            log.warning("cannot reach %s at %s: %s", self._name, self._address, reason)

    async def _pause(self) -> None:
        self._reconnect.clear()
        try:
            async with asyncio.timeout(self._backoff.next()):
                await self._reconnect.wait()
        except TimeoutError:
            pass


def _size(message: Message) -> int:
    """Return the approximate size of a message in bytes. Only append messages are large."""
    if isinstance(message, AppendRequest):
        return 64 + size_of(message.entries)
    return 64


def reason_of(error: BaseException) -> str:
    """Return a short description of an error, for messages."""
    return str(error) or type(error).__name__
