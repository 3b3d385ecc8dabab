"""Group commit: one log write at a time, with everything that arrives meanwhile in the next.

The disk syncs in a worker outside the event loop, so that a leader replicates while it writes and a
slow disk does not stall the loop. Readies are handed back in order once they are on disk.

    idle      `add` begins a write at once
    writing   `_busy`: `add` collects Readies in `_held`, for one write after this one
    failed    no further batch is begun, since it is unknown what the disk has

A Ready with nothing to write takes its turn too, because its messages may promise what an earlier
one is still writing. All fields belong to the event loop; the worker only runs the jobs.
"""

import asyncio
import math
from collections.abc import Callable, Sequence
from functools import partial

from podling.controlplane.raft.messages import Entry, HardState
from podling.controlplane.raft.rawnode import Ready
from podling.controlplane.wal.disk import Worker
from podling.controlplane.wal.log_writer import Job, LogWriter

#: Called with the Readies that are on disk now, oldest first.
OnWritten = Callable[[Sequence[Ready]], None]
#: Called when the disk failed; nothing is written any more.
OnFailure = Callable[[BaseException], None]


class Persister:
    """Writes Readies to the log, in their order."""

    def __init__(
        self, writer: LogWriter, worker: Worker, on_written: OnWritten, on_failure: OnFailure
    ) -> None:
        self._writer = writer
        self._worker = worker
        self._on_written = on_written
        self._on_failure = on_failure
        self._loop = asyncio.get_running_loop()
        self._held: list[Ready] = []
        self._busy = False
        self._began = 0.0
        """The event loop time at which the current write began."""
        self._took = 0.0
        """The seconds that the last write took."""
        self._ended = 0.0
        self._overdue = False
        """Whether the write was already overdue at the previous call of `hangs`."""
        self._failed = False

    @property
    def idle(self) -> bool:
        """Whether everything that was added is on disk."""
        return not self._busy and not self._held

    def seconds(self, now: float, memory: float = math.inf) -> float:
        """Return how long the last write took, or the present one if it has taken longer.

        A write that ended more than `memory` seconds ago does not count.
        """
        took = self._took if now - self._ended <= memory else 0.0
        return max(took, now - self._began) if self._busy else took

    def hangs(self, now: float, patience: float) -> bool:
        """Whether the current write is taking longer than `patience` seconds. Call this at every
        tick.

        It must be overdue at two calls in a row. If this process was paused, the write may have
        ended long ago, and the event loop learns that only after the tick.
        """
        overdue = self._busy and now - self._began >= patience
        before = self._overdue
        self._overdue = overdue
        return overdue and before

    def add(self, ready: Ready) -> None:
        """Queue the writes of `ready`, after all that were added before."""
        self._held.append(ready)
        if not self._busy:
            self._begin()

    def run(self, job: Job) -> None:
        """Run another job of the log's writer, after the writes started so far."""
        self._worker.submit(job, self._job_done)

    async def finish(self, job: Job) -> None:
        """Like `run`, but wait for the job. If it fails, so does the member, and this waits on."""
        done = asyncio.Event()

        def ended(error: BaseException | None) -> None:
            self._job_done(error)
            if error is None:
                done.set()

        self._worker.submit(job, ended)
        await done.wait()

    def _begin(self) -> None:
        if self._failed:
            return
        batch, self._held = self._held, []
        job = self._job(batch)
        if job is None:
            self._on_written(batch)
            return
        self._busy = True
        self._began = self._loop.time()
        self._worker.submit(job, partial(self._done, batch))

    def _done(self, batch: Sequence[Ready], error: BaseException | None) -> None:
        self._busy = False
        self._ended = self._loop.time()
        self._took = self._ended - self._began
        self._job_done(error)
        if error is None:
            self._on_written(batch)
            if self._held and not self._busy:
                self._begin()

    def _job_done(self, error: BaseException | None) -> None:
        if error is not None and not self._failed:
            self._failed = True
            self._on_failure(error)

    def _job(self, batch: Sequence[Ready]) -> Job | None:
        """One job for the whole batch; None if there is nothing to write."""
        jobs: list[Job] = []
        entries: list[Entry] = []
        state: HardState | None = None
        for ready in batch:
            if ready.snapshot is not None:
                # The snapshot supersedes the earlier entries, so only the hard state is kept.
                jobs.append(self._writer.reset(ready.hard_state or state, ready.snapshot.index))
                entries = []
                state = None
            if ready.entries:
                _replace_tail(entries, ready.entries)
            state = ready.hard_state or state
        if entries or state is not None:
            jobs.append(self._writer.append(state, entries))
        if not jobs:
            return None
        if len(jobs) == 1:
            return jobs[0]
        return lambda: _run_in_order(jobs)


def _run_in_order(jobs: Sequence[Job]) -> None:
    for job in jobs:
        job()


def _replace_tail(entries: list[Entry], added: Sequence[Entry]) -> None:
    """Add entries that follow, or overwrite from their first index on."""
    if entries and added[0].index <= entries[-1].index:
        del entries[max(added[0].index - entries[0].index, 0) :]
    entries.extend(added)
