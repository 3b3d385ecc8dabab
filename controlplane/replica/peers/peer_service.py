"""The server side of the peer protocol, which checks each caller and passes its messages on."""

import asyncio
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.rpc.framing import RpcError, metadata_of
from podling.aiokit.rpc.server import Handler, ServerCall
from podling.controlplane.raft.messages import InstallSnapshot
from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.replica.errors import ReplicaError
from podling.controlplane.replica.members import membership
from podling.controlplane.replica.peers import wire
from podling.controlplane.replica.peers.peer_security import (
    REFUSED_KEY,
    REMOVED,
    Caller,
    CallerCheck,
    CallerRemoved,
    CallRefused,
)
from podling.controlplane.replica.peers.refusals import Refusals
from podling.controlplane.replica.transport import (
    QueryFailed,
    QueryHandler,
    Receiver,
    SnapshotRefused,
)

log = logging.getLogger(__name__)


@dataclass(eq=False, slots=True)
class Incoming:
    """A stream that a peer has opened."""

    caller: Caller
    end: asyncio.Future[CallRefused | None] = field(
        default_factory=lambda: asyncio.get_running_loop().create_future()
    )
    """Set when the stream should end, with the reason if the peer is no longer a member."""

    def end_with(self, reason: CallRefused | None) -> None:
        if not self.end.done():
            self.end.set_result(reason)


class Callee(Protocol):
    """The transport that owns the peer service."""

    @property
    def caller_check(self) -> CallerCheck: ...

    @property
    def receiver(self) -> Receiver | None:
        """The receiver of incoming messages; None while this member is stopping."""

    @property
    def query_handler(self) -> QueryHandler | None:
        """The handler of peers' queries; None if none is set."""

    def stream_began(self, stream: Incoming) -> None: ...

    def stream_ended(self, stream: Incoming) -> None: ...


class PeerService:
    """Serves the calls of peers."""

    def __init__(self, owner: Callee) -> None:
        self._owner = owner
        self._refusals = Refusals()
        self.handlers: Mapping[str, Handler] = {
            wire.SERVICE + "Messages": self._messages,
            wire.SERVICE + "Snapshot": self._snapshot,
            wire.SERVICE + "SnapshotOffset": self._snapshot_offset,
            wire.SERVICE + "Members": self._members,
            wire.SERVICE + "Replace": self._replace,
            wire.SERVICE + "Ask": self._ask,
        }

    async def _messages(self, call: ServerCall) -> None:
        stream = Incoming(self._admit(call))
        call.begin(self._owner.caller_check.answer_metadata())
        self._owner.stream_began(stream)
        try:
            await self._read_until_end(call, stream)
        except wire.UnknownMessage as error:
            log.error("messages of member %x are refused: %s", stream.caller.member_id, error)
            raise RpcError("UNIMPLEMENTED", str(error)) from error
        except CallRefused as error:
            raise _refusal(error) from error
        finally:
            self._owner.stream_ended(stream)

    async def _snapshot(self, call: ServerCall) -> bytes:
        peer = self._admit(call).member_id
        try:
            first = wire.parse(pb.SnapshotPiece, await anext(call))
            message = _install_snapshot(first.message, peer)
            data = (wire.parse(pb.SnapshotPiece, piece).data async for piece in call)
            await self._require_receiver().snapshot_offered(message, first.offset, first.size, data)
        except (SnapshotRefused, wire.UnknownMessage, StopAsyncIteration) as error:
            log.warning("snapshot of member %x is refused: %s", peer, error)
            raise RpcError("FAILED_PRECONDITION", str(error)) from error
        return pb.Empty().SerializeToString()

    async def _snapshot_offset(self, call: ServerCall) -> bytes:
        peer = self._admit(call).member_id
        offer = wire.parse(pb.SnapshotOffer, await call.receive_only())
        try:
            message = _install_snapshot(offer.message, peer)
            offset = await self._require_receiver().snapshot_kept(message, offer.size)
        except (SnapshotRefused, wire.UnknownMessage) as error:
            raise RpcError("FAILED_PRECONDITION", str(error)) from error
        return pb.SnapshotKept(offset=offset).SerializeToString()

    async def _members(self, call: ServerCall) -> bytes:
        caller_check = self._owner.caller_check
        try:
            caller_check.check_non_member(call.connection.common_name)
            members = self._require_receiver().membership
        except SnapshotRefused as error:
            raise RpcError("UNAVAILABLE", str(error)) from error
        except CallRefused as error:
            self._log_refusal(call.connection.peer, error)
            raise _refusal(error) from error
        response = pb.MembersResponse(
            cluster_id=caller_check.cluster_id,
            member_id=caller_check.member_id,
            membership=membership.encode(members),
        )
        return response.SerializeToString()

    async def _replace(self, call: ServerCall) -> bytes:
        request = wire.parse(pb.ReplaceRequest, await call.receive_only())
        check, caller = self._owner.caller_check, call.connection.common_name
        try:
            if request.member_id:
                check.check_successor(request.cluster_id, request.member_id, caller)
                await self._require_receiver().replace(request.member_id, request.successor)
            else:  # The learner takes nobody's place.
                learner = check.introduced(request.cluster_id, metadata_of(call.headers), caller)
                await self._require_receiver().add_learner(request.successor, learner)
        except (SnapshotRefused, ReplicaError) as error:
            raise RpcError("FAILED_PRECONDITION", str(error)) from error
        except CallRefused as error:
            self._log_refusal(call.connection.peer, error)
            raise _refusal(error) from error
        return pb.Empty().SerializeToString()

    async def _ask(self, call: ServerCall) -> bytes:
        self._admit(call)
        call.begin()
        question = wire.parse(pb.Question, await call.receive_only())
        try:
            if self._owner.query_handler is None:
                raise QueryFailed("this member handles no queries")
            answer = await self._owner.query_handler(question.data)
        except QueryFailed as error:
            raise RpcError("FAILED_PRECONDITION", str(error)) from error
        return pb.Answer(data=answer).SerializeToString()

    def _admit(self, call: ServerCall) -> Caller:
        connection = call.connection
        try:
            return self._owner.caller_check.admit(metadata_of(call.headers), connection.common_name)
        except CallRefused as error:
            self._log_refusal(connection.peer, error)
            raise _refusal(error) from error

    def _log_refusal(self, peer: str, error: CallRefused) -> None:
        line = self._refusals.line(peer, str(error), asyncio.get_running_loop().time())
        if line is not None:
            log.warning("%s", line)

    async def _read_until_end(self, batches: ServerCall, stream: Incoming) -> None:
        """Pass incoming messages to the receiver until the stream ends or is told to end.

        Raises RpcError, UnknownMessage, and CallRefused if the peer is no longer a member.
        """
        async with TaskSet(f"from-{stream.caller.member_id:x}") as tasks:
            reader = tasks.spawn(self._read(batches, stream.caller.member_id), name="read")
            either: set[asyncio.Future[Any]] = {reader, stream.end}
            await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
            reason = reader.result() if reader.done() else stream.end.result()
        if reason is not None:
            raise reason

    async def _read(self, batches: ServerCall, peer: int) -> Exception | None:
        logged: set[str] = set()

        def handle(batch: bytes) -> None:
            messages, unknown = wire.decode_batch(wire.parse(pb.Batch, batch))
            for error in unknown:
                if str(error) not in logged:
                    logged.add(str(error))
                    log.error("skipping a message from member %x: %s", peer, error)
            messages = [each for each in messages if each.sender == peer]
            if messages and (receiver := self._owner.receiver) is not None:
                receiver.received(messages)

        try:
            await batches.receive_each(handle)
        except (wire.UnknownMessage, RpcError) as error:
            return error
        return None

    def _require_receiver(self) -> Receiver:
        """Return the receiver, or raise SnapshotRefused if this member is stopping."""
        receiver = self._owner.receiver
        if receiver is None:
            raise SnapshotRefused("this member is stopping")
        return receiver


def _refusal(error: CallRefused) -> RpcError:
    if isinstance(error, CallerRemoved):
        return RpcError("FAILED_PRECONDITION", str(error), [(REFUSED_KEY, REMOVED)])
    return RpcError("PERMISSION_DENIED", str(error))


def _install_snapshot(encoded: pb.Message, peer: int) -> InstallSnapshot:
    message = wire.decode(encoded)
    if not isinstance(message, InstallSnapshot) or message.sender != peer:
        raise wire.UnknownMessage("a snapshot stream must begin with its metadata")
    return message
