"""Sends a volume's changes to the machine that stores its copy.

While the volume's pods are paused, the changes are buffered, so a slow network never makes the
pause longer.
"""

import contextlib
import http.client
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Final

import msgspec

from podling.aiokit.files import room
from podling.cluster.clients.agent_connection import AgentConnection
from podling.cluster.identity import tls
from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine
from podling.cluster.state.cluster_file import AGENT
from podling.controlplane.controllers.storage.copies.disks import HolderError
from podling.operate.volumes import records
from podling.operate.volumes.capture import Writers
from podling.operate.volumes.replication.changes import Change
from podling.operate.volumes.replication.messages import SILENCE_SECONDS, Reply

BATCH: Final = 1 << 18
IN_MEMORY: Final = 16 << 20
"""The bytes of changes that are buffered in memory during a pause. More go to a temporary file."""


class ChangeStream:
    """Sends changes in their order, and buffers them while the volume's pods are paused.

    It wraps the `Writers` object that pauses those pods, to learn of each pause. Call `close` after
    use. Its methods raise OSError.
    """

    def __init__(self, send: Callable[[bytes], None], spool: Path, writers: Writers) -> None:
        """`spool` is the directory in which a large buffer gets its temporary file."""
        self._send, self._spool_folder, self._writers = send, spool, writers
        self._waiting = bytearray()
        self._closing = contextlib.ExitStack()
        self._spool: IO[bytes] | None = None
        self._is_paused = False

    def close(self) -> None:
        self._closing.close()
        self._spool = None

    def are_running(self) -> bool:
        return self._writers.are_running()

    @contextlib.contextmanager
    def paused(self, check_time: Callable[[], object]) -> Iterator[set[int] | None]:
        self.flush()
        with self._writers.paused(check_time) as mapped:
            self._is_paused = True
            try:
                yield mapped
            finally:
                self._is_paused = False

    def write(self, change: Change) -> None:
        self._waiting += records.encode(change)
        if not self._is_paused:
            if len(self._waiting) >= BATCH:
                self.flush()
        elif len(self._waiting) >= IN_MEMORY:
            # A volume must be able to leave a disk that is nearly full, so this takes some reserve.
            room.check(self._spool_folder, IN_MEMORY - room.FREE_BYTES * 3 // 4)
            if self._spool is None:
                self._spool = self._closing.enter_context(
                    tempfile.TemporaryFile(dir=self._spool_folder)  # noqa: SIM115
                )
            self._spool.write(self._waiting)
            self._waiting.clear()

    def flush(self) -> None:
        if self._spool is not None:
            self._spool.seek(0)
            while batch := self._spool.read(BATCH):
                self._send(batch)
            self.close()
        for start in range(0, len(self._waiting), BATCH):
            self._send(bytes(self._waiting[start : start + BATCH]))
        self._waiting.clear()


@contextlib.contextmanager
def connected(layout: Layout, holder: Machine, token: str) -> Iterator[Callable[[bytes], None]]:
    """Open an upload to the machine that stores the copy, and yield a function that sends bytes.

    When the block ends, that machine has received them all. Raises HolderError.
    """
    context = tls.client_context(layout, AGENT)
    connection = AgentConnection(holder.address, context, SILENCE_SECONDS, SILENCE_SECONDS)

    def send(data: bytes) -> None:
        with _blaming(holder):
            connection.send(b"%x\r\n%s\r\n" % (len(data), data))

    with contextlib.closing(connection):
        with _blaming(holder):
            connection.putrequest("PUT", f"/v1/copies/{token}")
            connection.putheader("Transfer-Encoding", "chunked")
            connection.endheaders()
        yield send
        send(b"")
        with _blaming(holder), connection.getresponse() as response:
            if response.status != http.client.OK:
                raise OSError(msgspec.json.decode(response.read(4096), type=Reply[None]).message)


@contextlib.contextmanager
def _blaming(holder: Machine) -> Iterator[None]:
    try:
        yield
    except (OSError, http.client.HTTPException, msgspec.DecodeError) as error:
        why = getattr(error, "strerror", "") or str(error)
        raise HolderError(f"cannot send the copy to machine {holder.name}: {why}") from None
