"""Runs the child processes with which the machine agent sends copies of volumes.

Starting a process takes longer than most copies, so one is kept for the next copy unless it uses
too much memory. The processes run `operate.volumes.replication.sender`.
"""

import asyncio
import contextlib
from asyncio.subprocess import PIPE, Process
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Copied
from podling.operate.volumes.replication import sender_command
from podling.operate.volumes.replication.messages import Dispatch, Reply

ROUTINE_COPIES: Final = 2
IDLE_SECONDS: Final = 100.0
IDLE_KIB: Final = 64 << 10
"""The most private memory, in KiB, that a process which has sent a copy may use and still be kept
for the next one.
"""


class Senders:
    """The pool of processes that send copies of volumes. Call `close` to end the idle one."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._routine = asyncio.Semaphore(ROUTINE_COPIES)
        self._idle: Process | None = None
        self._tasks = TaskSet("senders")

    async def close(self) -> None:
        await self._tasks.close()
        await self._end_idle()

    async def send(self, dispatch: Dispatch) -> Copied:
        """Have a process send the volumes' changes, and return the result. Raises OSError.

        Periodic copies wait for their turn. The last copy before a move or shutdown starts at once,
        because the volumes' pods are stopped until it ends.
        """
        is_complete = any(each.closed for each in dispatch.order.sources)
        clock = asyncio.get_running_loop().time
        asked = clock()
        async with contextlib.nullcontext() if is_complete else self._routine:
            process = await self._process()
            waited = clock() - asked
            assert process.stdin is not None and process.stdout is not None
            try:
                process.stdin.write(msgspec.json.encode(dispatch) + b"\n")
                if not (line := await process.stdout.readline()):
                    raise OSError("the process that sends the copy has ended")
                if self._idle is None and _private_kib(process.pid) < IDLE_KIB:
                    self._idle = process
                    self._tasks.spawn(self._expire(), name="expire")
            finally:
                if process is not self._idle:
                    await _end(process)
        reply = msgspec.json.decode(line, type=Reply[Copied])
        if reply.result is None:
            raise reply.error()
        return msgspec.structs.replace(reply.result, delay=waited + reply.result.delay)

    async def _process(self) -> Process:
        if self._idle is not None:
            self._tasks.cancel()
            process, self._idle = self._idle, None
            if process.returncode is None:
                return process
            await _end(process)
        command = sender_command(self._layout.root)
        return await asyncio.create_subprocess_exec(
            *command, stdin=PIPE, stdout=PIPE, start_new_session=True, limit=1 << 20
        )

    async def _expire(self) -> None:
        await asyncio.sleep(IDLE_SECONDS)
        await self._end_idle()

    async def _end_idle(self) -> None:
        process, self._idle = self._idle, None
        if process is not None:
            await _end(process)


async def _end(process: Process) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.kill()
    if process.stdin is not None:
        process.stdin.close()
    await process.wait()


def _private_kib(pid: int) -> int:
    with contextlib.suppress(OSError, IndexError):
        return int(Path(f"/proc/{pid}/status").read_bytes().partition(b"RssAnon:")[2].split()[0])
    return 0
