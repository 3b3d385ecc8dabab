"""The base of the components that consist of one long-running coroutine."""

import abc

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet


class LoopComponent(abc.ABC):
    """Runs `_run` in a task from `start` until `stop`."""

    name: str
    restarts = True
    """Whether `_run` is started again after a failure. If not, the failure goes to `on_death`."""

    def __init__(self, on_death: OnDeath | None = None) -> None:
        self._tasks = TaskSet(self.name, on_death)

    async def start(self) -> None:
        if self.restarts:
            self._tasks.keep(self._run, name="run")
        else:
            self._tasks.spawn(self._run(), name="run")

    async def stop(self) -> None:
        await self._tasks.close()

    @abc.abstractmethod
    async def _run(self) -> None: ...
