"""The informers of a candidate that need not lead soon."""

import asyncio

from podling.aiokit.tasks import OnDeath, TaskSet
from podling.kube.control.informer import InformerFactory


class StandbyInformers:
    """A component: starts `informers` when this process leads, and otherwise after `delay` seconds.

    A standby with warm caches takes over at once. But while a cluster starts, all its processes
    want the processor, and who does not lead can do without the objects for a moment.
    """

    name = "informers"

    def __init__(
        self, informers: InformerFactory, delay: float, on_death: OnDeath | None = None
    ) -> None:
        self._informers = informers
        self._delay = delay
        self._tasks = TaskSet(self.name, on_death)
        self._started = False

    async def start(self) -> None:
        """Returns at once."""
        self._tasks.spawn(self._start_later(), name="start")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._informers.stop()

    async def lead(self) -> None:
        """This process leads: when the informers are synced, they show all of the last term.

        A warm cache may lag, and a leader that trusted it would do its predecessor's work again.
        """
        self._informers.relist()
        await self._start_once()

    async def _start_later(self) -> None:
        await asyncio.sleep(self._delay)
        await self._start_once()

    async def _start_once(self) -> None:
        if not self._started:
            self._started = True
            await self._informers.start()
