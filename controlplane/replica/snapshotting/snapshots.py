"""Saves and sends a replica's snapshots. `received_snapshots` receives them.

Files are written and read by a separate worker, so that the log's syncs do not wait for them. The
state machine's state is read one chunk at a time, and the event loop runs in between.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from itertools import chain, islice
from pathlib import Path
from typing import NamedTuple

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.replica.state_machine import StateMachine
from podling.controlplane.wal import snapshot_file
from podling.controlplane.wal.data_dir import DataDir
from podling.controlplane.wal.disk import Disk, Worker
from podling.controlplane.wal.snapshot_file import SnapshotPart

log = logging.getLogger(__name__)


class StoredSnapshot:
    """A snapshot file on this member's disk; implements `transport.SnapshotFile`."""

    def __init__(self, disk: Disk, worker: Worker, path: Path) -> None:
        self._disk = disk
        self._worker = worker
        self._path = path
        self._loop = asyncio.get_running_loop()

    async def size(self) -> int:
        return await run_job(self._worker, lambda: self._disk.size(self._path), self._loop)

    async def read(self, offset: int) -> AsyncIterator[bytes]:
        chunks = self._disk.read_chunks(self._path, snapshot_file.READ_BYTES, offset)
        while data := await run_job(self._worker, lambda: next(chunks, b""), self._loop):
            yield data


class Saved(NamedTuple):
    """The result of saving a snapshot."""

    size: int
    """The size of the snapshot file in bytes."""
    older: int
    """The index of the older snapshot that is kept. The log on disk must still reach back to it."""


class Snapshots:
    """Saves, removes and opens the snapshot files of one data directory."""

    def __init__(self, data_dir: DataDir, worker: Worker) -> None:
        self._data_dir = data_dir
        self._worker = worker
        self._loop = asyncio.get_running_loop()
        self.saving = False
        """Whether a call of `save` is in progress."""

    async def save(self, snapshot: SnapshotMeta, state_machine: StateMachine) -> Saved:
        """Write a snapshot of the current state, and remove old files. Raises OSError.

        The new file may itself be removed, if a leader has sent two newer ones meanwhile.
        """
        cluster_id = self._data_dir.identity.cluster_id
        pieces = snapshot_file.encode(cluster_id, snapshot, _begun(state_machine.snapshot()))
        part = self._part(snapshot)
        try:
            for data in pieces:
                await self.run(lambda data=data: part.write(data))  # type: ignore[misc]
            await self.run(lambda: part.finish(cluster_id))
        except BaseException:
            await self.run(part.abandon)
            raise
        log.info("saved a snapshot at entry %d", snapshot.index)
        return Saved(part.size, await self.remove_old())

    async def remove_old(self) -> int:
        """Remove all but the newest two snapshots, and return the older one's index."""
        return await self.run(self._data_dir.remove_old_snapshots)

    def file(self, snapshot: SnapshotMeta) -> StoredSnapshot:
        """Return a snapshot's file, for sending to a peer."""
        return StoredSnapshot(self._data_dir.disk, self._worker, self.path(snapshot))

    def size(self, snapshot: SnapshotMeta) -> int:
        """Return the size of a snapshot's file in bytes; 0 for index 0, which has no state."""
        return self._data_dir.disk.size(self.path(snapshot)) if snapshot.index else 0

    def path(self, snapshot: SnapshotMeta) -> Path:
        return snapshot_file.path_of(self._data_dir.snapshots_path, snapshot)

    def _part(self, snapshot: SnapshotMeta) -> SnapshotPart:
        return SnapshotPart(self._data_dir.disk, self._data_dir.snapshots_path, snapshot)

    async def run[T](self, job: Callable[[], T]) -> T:
        """Run a job in turn with all others that touch snapshot files."""
        return await run_job(self._worker, job, self._loop)


def _begun(state: Iterator[bytes]) -> Iterator[bytes]:
    """Return the same chunks, but fetch the first one now, since a generator does nothing before
    that.
    """
    first = list(islice(state, 1))
    return chain(first, state)


async def run_job[T](worker: Worker, job: Callable[[], T], loop: asyncio.AbstractEventLoop) -> T:
    """Run `job` on the worker and wait for its result; raises what it raises."""
    done: asyncio.Future[None] = loop.create_future()
    results: list[T] = []

    def settle(error: BaseException | None) -> None:
        if done.done():
            return
        if error is None:
            done.set_result(None)
        else:
            done.set_exception(error)

    worker.submit(lambda: results.append(job()), settle)
    # A running job cannot be cancelled, so a cancelled caller still waits for it.
    await asyncio.shield(done)
    return results[0]
