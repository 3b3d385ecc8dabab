"""Sends Raft messages between members over gRPC, on one long-lived stream in each direction.

A unary call costs hundreds of microseconds in grpcio before any work is done, and a message on an
open stream a fraction of that. Everything that is waiting to be sent goes in one batch.
"""

import asyncio
import logging
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import grpc
import grpc.aio

from podling.aiokit import addresses
from podling.aiokit.tasks import TaskSet, contain
from podling.aiokit.tls import GRPC_HANDSHAKE_SECONDS
from podling.controlplane.raft.messages import InstallSnapshot, Message
from podling.controlplane.raftpb import peer_pb2_grpc
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers import wire
from podling.controlplane.replica.peers.peer_link import LinkEvents, PeerLink
from podling.controlplane.replica.peers.peer_security import (
    CHANNEL_OPTIONS,
    CallerCheck,
    CallRefused,
    PeerAddress,
    PeerTls,
    peer_address,
)
from podling.controlplane.replica.peers.peer_service import Incoming, PeerService
from podling.controlplane.replica.transport import (
    QueryFailed,
    QueryHandler,
    Receiver,
    SnapshotFile,
    TransportError,
)

log = logging.getLogger(__name__)

STOP_GRACE = 0.2
"""Seconds that peers are given to see the end of their streams when this member stops."""
REACH_TIMEOUT = 5.0
"""Seconds within which a live peer begins to answer a query."""

MAX_NEWCOMERS = 16
"""Most callers that are served although they are in no membership known here yet."""
SERVER_OPTIONS = (
    *CHANNEL_OPTIONS,
    ("grpc.so_reuseport", 0),
    ("grpc.server_handshake_timeout_ms", int(GRPC_HANDSHAKE_SECONDS * 1000)),
    ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
    ("grpc.keepalive_permit_without_calls", 1),
)


@dataclass(frozen=True, slots=True)
class GrpcTransportConfig:
    """This member's IDs and certificates, and the addresses of its peers."""

    cluster_id: int
    member_id: int
    members: Mapping[int, Member]
    """The initial members, including this one, used until the replica calls `set_members`."""
    tls: PeerTls | None
    """The TLS settings. If None, traffic is plain text and callers are not verified."""
    listen_urls: tuple[str, ...] = ()
    """The URLs to listen on (default: this member's peer URLs)."""
    wire_version: int = wire.VERSION
    """The newest wire version to use. Tests of upgrades set an older one."""
    failures_before_warning: int = 7
    """Consecutive failed connection attempts (about two seconds) before a warning is logged.
    Until then the peer may be starting, or stopping together with this member."""


class _Link(NamedTuple):
    """The link to a peer, and the task that keeps it open."""

    link: PeerLink
    task: "asyncio.Task[None]"


class GrpcTransport:
    """A `Transport` over gRPC."""

    def __init__(self, config: GrpcTransportConfig, rng: random.Random) -> None:
        self._config = config
        self._rng = rng
        self._me = config.members[config.member_id]
        self.caller_check = CallerCheck(
            config.cluster_id,
            config.member_id,
            config.tls,
            config.members,
            wire_version=config.wire_version,
        )
        self.receiver: Receiver | None = None
        self.query_handler: QueryHandler | None = None
        """Answers the queries of peers; set by the transport's owner."""
        self._tasks = TaskSet(f"{self._me.name}/peers", contain)
        self._links: dict[int, _Link] = {}
        self._incoming: dict[int, list[Incoming]] = {}
        """Streams open from each peer, the newest last."""
        self._newcomers: dict[int, tuple[int, Member]] = {}
        """Callers in no membership known here, with the version of the membership that they
        claim.
        """
        self._sending: dict[int, asyncio.Task[None]] = {}
        """The task of the current or last snapshot transfer to each peer."""
        self._connected: frozenset[int] = frozenset()
        self._server: grpc.aio.Server | None = None

    def set_members(
        self, members: Mapping[int, Member], removed: frozenset[int], version: int
    ) -> None:
        check = self.caller_check
        if (members, removed, version) == (check.members, check.removed, check.version):
            return
        check.members, check.removed, check.version = members, removed, version
        self._newcomers = {
            peer: newcomer
            for peer, newcomer in self._newcomers.items()
            if newcomer[0] > version and peer not in removed
        }
        if self.receiver is not None:
            self._end_refused()
            self._update_links()

    async def start(self, receiver: Receiver) -> None:
        self.receiver = receiver
        self.caller_check.command_version = receiver.command_version
        await self._listen()
        self._update_links()

    async def stop(self) -> None:
        self.receiver = None
        for streams in self._incoming.values():
            for stream in streams:
                stream.end_with(None)
        await self._tasks.close()
        self._links.clear()
        self._sending.clear()
        self._connected = frozenset()
        if self._server is not None:
            await self._server.stop(STOP_GRACE)
            self._server = None

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            way = self._links.get(message.to)
            if way is not None:
                way.link.send(message)

    def send_snapshot(self, message: InstallSnapshot, file: SnapshotFile) -> None:
        before = self._sending.get(message.to)
        if before is not None:
            before.cancel()
        self._sending[message.to] = self._tasks.spawn(
            self._stream_snapshot(message, file), name=f"snapshot-to-{message.to:x}"
        )

    def connected_peers(self) -> frozenset[int]:
        return self._connected

    def command_versions(self) -> Mapping[int, int]:
        return {peer: self._incoming[peer][-1].caller.command_version for peer in self._connected}

    def wire_versions(self) -> Mapping[int, int]:
        return {peer: self._links[peer].link.version for peer in self._connected}

    async def query(
        self, peer: int, request: bytes, timeout: float, *, reach: float = REACH_TIMEOUT
    ) -> bytes:
        """Return the response of the peer's `query_handler`, or raise QueryFailed.

        The peer must be reached within `reach` seconds, and must respond within `timeout` seconds.
        """
        way = self._links.get(peer)
        if way is None:
            raise QueryFailed("there is no link to that member")
        return await way.link.query(request, timeout, reach)

    async def _stream_snapshot(self, message: InstallSnapshot, file: SnapshotFile) -> None:
        way = self._links.get(message.to)
        ok = way is not None and await way.link.send_snapshot(message, file)
        if self.receiver is not None:
            self.receiver.snapshot_sent(message.to, ok)

    async def _listen(self) -> None:
        urls = self._config.listen_urls or self._me.peer_urls
        server = grpc.aio.server(options=SERVER_OPTIONS)
        peer_pb2_grpc.add_PeerServicer_to_server(PeerService(self), server)
        for url in urls:
            way = peer_address(url, self._config.tls)
            cause = _bind(server, way)
            if cause is not None:
                await server.stop(grace=0)
                raise TransportError(
                    f"{self._me.name} cannot listen for its peers on {way.address}: {cause}"
                )
        await server.start()
        self._server = server

    def _update_links(self) -> None:
        """Keep a link open to exactly the peers that must be reached."""
        wanted = {peer: member for peer, (_, member) in self._newcomers.items()}
        wanted |= self.caller_check.members
        wanted.pop(self._config.member_id, None)
        for peer, way in list(self._links.items()):
            if peer not in wanted or not way.link.is_for(wanted[peer]):
                way.task.cancel()
                del self._links[peer]
                self._lost(peer)
        events = LinkEvents(self._opened, self._lost, self._report_removed)
        for peer in sorted(wanted.keys() - self._links.keys()):
            member = wanted[peer]
            link = PeerLink(
                peer,
                member,
                self.caller_check,
                events,
                self._rng,
                self._config.failures_before_warning,
            )
            task = self._tasks.keep(link.run, name=f"to-{member.name or f'{peer:x}'}")
            self._links[peer] = _Link(link, task)

    def _end_refused(self) -> None:
        """End the incoming streams of callers that would no longer be admitted."""
        for stream in [each for streams in self._incoming.values() for each in streams]:
            try:
                self.caller_check.check(stream.caller)
            except CallRefused as reason:
                stream.end_with(reason)

    def _opened(self, peer: int) -> None:
        self._update_connected()

    def _lost(self, peer: int) -> None:
        self._update_connected()
        if self.receiver is not None:
            self.receiver.unreachable(peer)

    def _report_removed(self, peer: int) -> None:
        if self.receiver is not None:
            self.receiver.removed(peer)

    def _update_connected(self) -> None:
        before = self._connected
        self._connected = frozenset(
            peer for peer, way in self._links.items() if way.link.open and self._incoming.get(peer)
        )
        if self.receiver is not None:
            for peer in sorted(self._connected - before):
                self.receiver.connected(peer)

    def stream_began(self, stream: Incoming) -> None:
        caller = stream.caller
        streams = self._incoming.setdefault(caller.member_id, [])
        for broken in streams:
            # A peer opens a new stream when it has lost the previous one, even if we have not
            # noticed.
            broken.end_with(None)
        streams.append(stream)
        if self.receiver is None:
            stream.end_with(None)
            return
        if (
            caller.member_id not in self.caller_check.members
            and len(self._newcomers) < MAX_NEWCOMERS
        ):
            self._newcomers[caller.member_id] = (caller.membership_version, caller.member)
            self._update_links()
        if caller.member_id in self._links:
            self._links[caller.member_id].link.reconnect_now()
        self._update_connected()

    def stream_ended(self, stream: Incoming) -> None:
        caller = stream.caller.member_id
        self._incoming[caller].remove(stream)
        if not self._incoming[caller]:
            del self._incoming[caller]
        self._update_connected()


def _bind(server: grpc.aio.Server, way: PeerAddress) -> str | None:
    """Bind the server to an address. Return the reason if that fails, or else None."""
    try:
        addresses.check_free(way.address)
        if way.tls is None:
            port = server.add_insecure_port(way.address)
        else:
            port = server.add_secure_port(way.address, way.tls.server_credentials())
    except (RuntimeError, OSError) as error:
        return str(error)
    return None if port else "the library does not say why"
