"""The outgoing link from this member to one peer: a stream that is reopened whenever it breaks."""

import asyncio
import logging
import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

import grpc
import grpc.aio

from podling.aiokit.backoff import Backoff
from podling.aiokit.tasks import TaskSet
from podling.controlplane.raft.messages import AppendRequest, InstallSnapshot, Message, size_of
from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.raftpb.peer_pb2_grpc import PeerStub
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
        self._backoff = Backoff(first=0.05, cap=1.0, rng=rng)
        self._queue: deque[Message] = deque()
        self._queued_bytes = 0
        self._wake = asyncio.Event()
        self._reconnect = asyncio.Event()
        self._warned: set[str] = set()
        self._failures = 0
        self.open = False
        self.version = caller_check.wire_version
        """The wire version agreed with the peer while the stream is open."""

    def is_for(self, member: Member) -> bool:
        """Whether this link's peer name and URLs match `member`, so that it can be kept."""
        mine = self._member
        return (mine.name, mine.peer_urls) == (member.name, member.peer_urls)

    def send(self, message: Message) -> None:
        """Queue a message. If the queue is full, drop it and report the loss."""
        size = _size(message)
        full = len(self._queue) >= MAX_QUEUED_MESSAGES
        if full or (self._queue and self._queued_bytes + size > MAX_QUEUED_BYTES):
            self._events.lost(self._peer)
            return
        self._queue.append(message)
        self._queued_bytes += size
        self._wake.set()

    def reconnect_now(self) -> None:
        """Skip the reconnect delay, because the peer is known to be up."""
        self._reconnect.set()

    async def run(self) -> None:
        """Connect and send messages, reconnecting after every failure, until cancelled."""
        while True:
            try:
                reason = await self._session()
            except grpc.aio.AioRpcError as error:
                reason = reason_of(error)
                if _reports_removal(error):
                    self._events.removed(self._peer)
            except (wire.UnknownMessage, TimeoutError) as error:
                reason = reason_of(error)
            self._broken(reason)
            self._urls.rotate(-1)
            await self._pause()

    async def send_snapshot(self, message: InstallSnapshot, file: SnapshotFile) -> bool:
        """Stream a snapshot file over separate calls, and return whether the peer received it."""
        try:
            if self.version < wire.READS_SNAPSHOTS:
                raise SnapshotNotSent(
                    "it runs an older release, which cannot read the snapshot; upgrade it"
                )
            await SnapshotSender(self._channel, self._caller_check, message, file).send()
        except SnapshotNotSent as error:
            index = message.snapshot.index
            log.warning("snapshot at %d not sent to %s: %s", index, self._name, error)
            return False
        return True

    async def query(self, request: bytes, timeout: float, reach: float) -> bytes:
        """See `GrpcTransport.query`."""
        metadata = self._caller_check.call_metadata(self._peer)
        try:
            async with self._channel() as channel:
                call = PeerStub(channel).Ask(
                    pb.Question(data=request), metadata=metadata, timeout=timeout
                )
                # A live peer acknowledges at once; the answer itself may take longer.
                async with asyncio.timeout(reach):
                    await call.initial_metadata()
                return (await call).data
        except grpc.aio.AioRpcError as error:
            raise QueryFailed(reason_of(error)) from error
        except TimeoutError as error:
            raise QueryFailed(f"it was not reached within {reach:g} s") from error

    def _channel(self) -> grpc.aio.Channel:
        url = self._urls[0] if self._urls else ""
        return open_channel(url, self._caller_check.tls, self._member.name)

    @property
    def _address(self) -> str:
        return peer_address(self._urls[0], None).address if self._urls else ""

    async def _session(self) -> str:
        """Run one stream until it ends or breaks, and return the reason."""
        async with self._channel() as channel, TaskSet(f"peer-{self._name}") as tasks:
            call = PeerStub(channel).Messages(metadata=self._caller_check.call_metadata(self._peer))
            async with asyncio.timeout(CONNECT_TIMEOUT):
                answer = await call.initial_metadata()
                if call.done():
                    await call.read()
            self.version = self._caller_check.common_version(answer)
            self._opened()
            ended = tasks.spawn(_until_end(call), name="end")
            return await self._write_until(call, ended)

    async def _write_until(
        self,
        call: "grpc.aio.StreamStreamCall[pb.Batch, pb.Empty]",
        ended: "asyncio.Task[grpc.aio.AioRpcError | None]",
    ) -> str:
        ended.add_done_callback(lambda _: self._wake.set())
        while not ended.done():
            if not self._queue:
                self._wake.clear()
                await self._wake.wait()
                continue
            try:
                await call.write(wire.encode_batch(self._next_batch(), self.version))
            except asyncio.InvalidStateError:
                break
        error = await ended
        if error is not None:
            raise error
        return "the peer ended the stream"

    def _next_batch(self) -> list[Message]:
        batch: list[Message] = []
        size = 0
        while self._queue and (not batch or size + _size(self._queue[0]) <= BATCH_BYTES):
            message = self._queue.popleft()
            size += _size(message)
            batch.append(message)
        self._queued_bytes -= size
        return batch

    def _opened(self) -> None:
        log.info("connected to %s at %s", self._name, self._address)
        self._backoff.reset()
        self._warned.clear()
        self._failures = 0
        self.open = True
        self._events.opened(self._peer)

    def _broken(self, reason: str) -> None:
        self._failures += 1
        if self.open:
            log.info("lost %s at %s: %s", self._name, self._address, reason)
        elif self._failures >= self._failures_before_warning:
            self._warn_once(reason)
        self.open = False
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


async def _until_end(
    call: "grpc.aio.StreamStreamCall[pb.Batch, pb.Empty]",
) -> grpc.aio.AioRpcError | None:
    """Wait until the stream ends or breaks, and return the error if it broke."""
    try:
        while await call.read() is not grpc.aio.EOF:
            pass
    except grpc.aio.AioRpcError as error:
        return error
    return None


def _size(message: Message) -> int:
    """Return the approximate size of a message in bytes. Only append messages are large."""
    if isinstance(message, AppendRequest):
        return 64 + size_of(message.entries)
    return 64


def _reports_removal(error: grpc.aio.AioRpcError) -> bool:
    return (REFUSED_KEY, REMOVED) in tuple(error.trailing_metadata() or ())


def reason_of(error: BaseException) -> str:
    """Return a short description of an error, for messages."""
    if isinstance(error, grpc.aio.AioRpcError):
        return f"{error.code().name}: {error.details()}"
    return str(error) or type(error).__name__
