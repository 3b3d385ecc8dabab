"""Streams a snapshot file to one peer. A broken stream is resumed, not restarted."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from podling.aiokit.rpc.client import Channel
from podling.aiokit.rpc.framing import RpcError
from podling.controlplane.raft.messages import InstallSnapshot
from podling.controlplane.raftpb import peer_pb2 as pb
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
_FINAL = ("FAILED_PRECONDITION", "PERMISSION_DENIED", "UNIMPLEMENTED")
"""The status codes with which a peer refuses the file, as opposed to a broken connection."""


class SnapshotNotSent(Exception):
    """The peer did not receive the snapshot file. The message says why."""


class SnapshotSender:
    """The transfer of one snapshot file to one peer."""

    def __init__(
        self,
        channel: Callable[[], AbstractAsyncContextManager[Channel]],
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
                    await self._stream(channel)
                return
            except TimeoutError:
                reason = f"no progress for {PROGRESS_TIMEOUT:g} s"
            except OSError as error:
                raise SnapshotNotSent(f"its file cannot be read: {error}") from error
            except RpcError as error:
                if error.status in _FINAL:
                    raise SnapshotNotSent(str(error)) from error
                reason = str(error)
            breaks = 0 if self._offset > furthest else breaks + 1
            furthest = max(furthest, self._offset)
            if breaks >= MAX_BREAKS:
                raise SnapshotNotSent(reason)
            log.info("stream of the snapshot at %d broke: %s", self._message.snapshot.index, reason)
            await asyncio.sleep(PAUSE)

    async def _stream(self, channel: Channel) -> None:
        """Stream what the peer lacks of the file. Raises OSError, TimeoutError or RpcError."""
        message = wire.encode(self._message)
        size = await self._file.size()
        offer = pb.SnapshotOffer(message=message, size=size).SerializeToString()
        call = channel.ask(wire.SERVICE + "SnapshotOffset", offer, self._metadata)
        async with asyncio.timeout(PROGRESS_TIMEOUT):
            self._offset = wire.parse(pb.SnapshotKept, await call.receive_only()).offset
        call = channel.begin(wire.SERVICE + "Snapshot", self._metadata)
        first = pb.SnapshotPiece(message=message, offset=self._offset, size=size)
        call.send(first.SerializeToString())
        async for data in self._file.read(self._offset):
            if call.complete:
                break
            call.send(pb.SnapshotPiece(data=data).SerializeToString())
            async with asyncio.timeout(PROGRESS_TIMEOUT):
                await call.drain()
        call.end()
        async with asyncio.timeout(PROGRESS_TIMEOUT):
            await call.receive_only()
