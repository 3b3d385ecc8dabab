"""Streams a snapshot file to one peer. A broken stream is resumed, not restarted."""

import asyncio
import logging
from collections.abc import Callable

import grpc
import grpc.aio

from podling.controlplane.raft.messages import InstallSnapshot
from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.raftpb.peer_pb2_grpc import PeerStub
from podling.controlplane.replica.peers import wire
from podling.controlplane.replica.peers.peer_security import CallerCheck
from podling.controlplane.replica.transport import SnapshotFile

log = logging.getLogger(__name__)

PROGRESS_TIMEOUT = 20.0
"""Seconds allowed for sending one chunk of the file, and for the response after the last one."""
PAUSE = 0.5
"""Seconds to wait before resuming a broken stream."""
MAX_BREAKS = 5
"""Consecutive streams that may break without progress before the transfer is abandoned. The core
starts a new one when it next hears from the peer.
"""
_FINAL = (
    grpc.StatusCode.FAILED_PRECONDITION,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.UNIMPLEMENTED,
)
"""The status codes with which a peer refuses the file, as opposed to a broken connection."""


class SnapshotNotSent(Exception):
    """The peer did not receive the snapshot file. The message says why."""


class _Ended(Exception):
    """A gRPC call of the transfer ended early."""

    def __init__(self, code: grpc.StatusCode, details: str | None) -> None:
        super().__init__(f"{code.name}: {details}")
        self.code = code


class SnapshotSender:
    """The transfer of one snapshot file to one peer."""

    def __init__(
        self,
        channel: Callable[[], grpc.aio.Channel],
        caller_check: CallerCheck,
        message: InstallSnapshot,
        file: SnapshotFile,
    ) -> None:
        self._channel = channel
        self._metadata = caller_check.call_metadata(message.to)
        self._message = message
        self._file = file
        self._offset = 0
        """The file offset at which the current stream began."""

    async def send(self) -> None:
        """Send the file, and return once it is on the peer's disk. Raises SnapshotNotSent."""
        breaks, furthest = 0, 0
        while True:
            try:
                async with self._channel() as channel:
                    await self._stream(PeerStub(channel))
                return
            except OSError as error:
                raise SnapshotNotSent(f"its file cannot be read: {error}") from error
            except _Ended as error:
                if error.code in _FINAL:
                    raise SnapshotNotSent(str(error)) from error
                reason = str(error)
            except TimeoutError:
                reason = f"no progress for {PROGRESS_TIMEOUT:g} s"
            breaks = 0 if self._offset > furthest else breaks + 1
            furthest = max(furthest, self._offset)
            if breaks >= MAX_BREAKS:
                raise SnapshotNotSent(reason)
            log.info("stream of the snapshot at %d broke: %s", self._message.snapshot.index, reason)
            await asyncio.sleep(PAUSE)

    async def _stream(self, peer: PeerStub) -> None:
        """Stream the part of the file that the peer lacks. Raises OSError, TimeoutError or
        _Ended.
        """
        message = wire.encode(self._message)
        size = await self._file.size()
        try:
            async with asyncio.timeout(PROGRESS_TIMEOUT):
                offer = pb.SnapshotOffer(message=message, size=size)
                kept: pb.SnapshotKept = await peer.SnapshotOffset(offer, metadata=self._metadata)
        except grpc.aio.AioRpcError as error:
            raise _Ended(error.code(), error.details()) from error
        self._offset = kept.offset
        call = peer.Snapshot(metadata=self._metadata)
        first = pb.SnapshotPiece(message=message, offset=kept.offset, size=size)
        try:
            await _write(call, first)
            async for data in self._file.read(kept.offset):
                await _write(call, pb.SnapshotPiece(data=data))
            async with asyncio.timeout(PROGRESS_TIMEOUT):
                await call.done_writing()
                await call
        except (grpc.aio.AioRpcError, asyncio.InvalidStateError) as error:
            # A failed write does not say why the call ended, but the call's status does.
            raise _Ended(await call.code(), await call.details()) from error


async def _write(
    call: "grpc.aio.StreamUnaryCall[pb.SnapshotPiece, pb.Empty]", piece: pb.SnapshotPiece
) -> None:
    async with asyncio.timeout(PROGRESS_TIMEOUT):
        await call.write(piece)
