"""Runs the child process with which the machine agent sends copies of volumes.

The process runs `operate.volumes.replication.process`. It keeps the volumes' journals between
transfers, and is ended when it has had none for a while.
"""

import asyncio
import contextlib
import itertools
import logging
from asyncio.subprocess import PIPE, Process
from functools import partial
from typing import Final

import msgspec

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Copied, Order
from podling.operate.volumes.agent.following import Following
from podling.operate.volumes.replication import sender_command
from podling.operate.volumes.replication.messages import Dispatch, Job, Reply, Report

log = logging.getLogger(__name__)

IDLE_SECONDS: Final = 300.0


class Senders:
    """Call `close` after use."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._process: Process | None = None
        self._starting = asyncio.Lock()
        self._numbers = itertools.count()
        self._tasks = TaskSet("senders")
        self._waiting: dict[int, asyncio.Future[Reply[Copied]]] = {}
        self._orders: dict[int, Order] = {}
        """The jobs that have not ended."""
        self.following = Following()
        self.sizes: dict[str, int] = {}

    async def close(self) -> None:
        await self._tasks.close()

    async def send(self, dispatch: Dispatch) -> Copied:
        """Have the process send the volumes' changes, and return the result of the first commit.

        Raises OSError.
        """
        asked = system_stopwatch()
        async with self._starting:
            if self._process is None:
                command = sender_command(self._layout.root)
                self._process = await asyncio.create_subprocess_exec(
                    *command, stdin=PIPE, stdout=PIPE, start_new_session=True, limit=1 << 20
                )
                self._tasks.spawn(self._read(self._process), name="read")
        self._orders[number := next(self._numbers)] = dispatch.order
        self._waiting[number] = answer = asyncio.Future[Reply[Copied]]()
        self._write(Job(number, dispatch, asked))
        try:
            reply = await answer
        except asyncio.CancelledError:
            self._write(Job(number, None))
            raise
        finally:
            del self._waiting[number]
        if reply.result is None:
            raise reply.error()
        if number in self._orders:
            self.following.add(dispatch.order, partial(self._write, Job(number, None)))
        return reply.result

    def _write(self, job: Job) -> None:
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.write(msgspec.json.encode(job) + b"\n")

    async def _read(self, process: Process) -> None:
        assert process.stdin is not None and process.stdout is not None
        try:
            while True:
                try:
                    async with asyncio.timeout(IDLE_SECONDS):
                        line = await process.stdout.readline()
                except TimeoutError:
                    if self._orders:
                        continue
                    return
                if not line:
                    return
                self._note(msgspec.json.decode(line, type=Report))
        finally:
            self._process = None
            for number in list(self._orders):
                ended = Reply[Copied](message="the process that sends the copy has ended")
                self._note(Report(number, ended, {}))
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            process.stdin.close()
            await process.wait()

    def _note(self, report: Report) -> None:
        self.sizes |= report.sizes
        reply, answer = report.reply, self._waiting.get(report.number)
        if answer and not answer.done():
            answer.set_result(reply)
        if not (reply.result and reply.result.is_following):
            order = self._orders.pop(report.number)
            if any(each is order for each in self.following.orders.values()):
                log.info("stopped sending %s: %s", order.sources[0].folder, reply.message)
            self.following.remove(order)
