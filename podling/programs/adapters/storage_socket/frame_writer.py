"""Batches the frames written during one iteration of the event loop into one write.

Each write is a system call that wakes the other process. Puts that arrive together also share one
Raft round and one fsync.
"""

import asyncio

from podling.programs.adapters.storage_socket import messages
from podling.programs.adapters.storage_socket.messages import Kind


class FrameWriter:
    """Writes frames in order and in batches. Frames for a closing transport are dropped."""

    def __init__(self, transport: asyncio.WriteTransport, batch_max: int | None = None) -> None:
        """Once `batch_max` frames are queued, they are sent without waiting for the iteration to
        end.
        """
        self._batch_max = batch_max
        self._transport = transport
        self._frames: list[bytes] = []

    def write(self, call: int, kind: Kind, payload: bytes) -> None:
        if not self._frames:
            asyncio.get_running_loop().call_soon(self._flush)
        self._frames.append(messages.frame(call, kind, payload))
        if len(self._frames) == self._batch_max:
            self._flush()

    def _flush(self) -> None:
        frames, self._frames = self._frames, []
        if frames and not self._transport.is_closing():
            self._transport.write(b"".join(frames))
