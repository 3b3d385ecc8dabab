"""Builds and starts components only once they are needed, so that unused ones cost nothing."""

import asyncio
from collections.abc import Callable, Iterable

from podling.aiokit.components import Component
from podling.aiokit.tasks import OnDeath, TaskSet


class OnDemand:
    """The component that starts the results of `build` after the first call of `need`."""

    def __init__(
        self, name: str, build: Callable[[], Iterable[Component]], on_death: OnDeath | None = None
    ) -> None:
        self.name = name
        self._build = build
        self._needed = asyncio.Event()
        self._started: list[Component] = []
        self._tasks = TaskSet(name, on_death)

    def need(self) -> None:
        self._needed.set()

    async def start(self) -> None:
        self._tasks.spawn(self._start_when_needed(), name="start")

    async def stop(self) -> None:
        await self._tasks.close()
        while self._started:
            await self._started.pop().stop()

    async def _start_when_needed(self) -> None:
        await self._needed.wait()
        for component in self._build():
            self._started.append(component)
            await component.start()
