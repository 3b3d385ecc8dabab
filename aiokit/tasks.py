"""Starts every task with a name and an owner, so that its failure is noticed.

The event loop holds only weak references to tasks, and nothing reads the exception of a forgotten
one; both lose work silently. So every task belongs to a `TaskSet`, which its owner closes.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any, Self, TypeVar

log = logging.getLogger(__name__)

T = TypeVar("T")

#: Called with the name of the task that failed, and its exception.
OnDeath = Callable[[str, BaseException], None]


class TaskSet:
    """The asyncio tasks of one owner.

    A task that ends with an exception is logged with its name and reported to `on_death`, if given
    (components pass a callback that stops the process). A requested cancellation is not a failure,
    but a CancelledError that nobody requested is: gRPC raises one when a call has ended. `close()`
    cancels the remaining tasks and waits for them, as does leaving an `async with` block.
    """

    def __init__(self, owner: str, on_death: OnDeath | None = None) -> None:
        self._owner = owner
        self._on_death = on_death
        # In the order of their start, so that a simulation ends them the same way every time.
        self._tasks: dict[asyncio.Task[Any], None] = {}

    def __len__(self) -> int:
        return len(self._tasks)

    def spawn(self, work: Coroutine[Any, Any, T], *, name: str) -> asyncio.Task[T]:
        """Start `work` as a task called `owner/name`."""
        task = asyncio.create_task(work, name=f"{self._owner}/{name}")
        self._tasks[task] = None
        task.add_done_callback(self._ended)
        return task

    def cancel(self) -> None:
        """Cancel every task, without waiting."""
        for task in self._tasks:
            task.cancel()

    async def close(self) -> None:
        """Cancel every task and wait until all have ended."""
        while waiting := [task for task in self._tasks if task is not asyncio.current_task()]:
            for task in waiting:
                task.cancel()
            await asyncio.wait(waiting)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    def _ended(self, task: "asyncio.Task[Any]") -> None:
        self._tasks.pop(task, None)
        error = _death(task)
        if error is None:
            return
        log.error("task %s died: %r", task.get_name(), error, exc_info=error)
        if self._on_death is not None:
            self._on_death(task.get_name(), error)


def _death(task: "asyncio.Task[Any]") -> BaseException | None:
    if not task.cancelled():
        return task.exception()
    return None if task.cancelling() else asyncio.CancelledError("unexpected cancellation")
