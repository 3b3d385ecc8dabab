"""Maps a changed object to the keys that a controller must reconcile.

The object's relations from before the change count too. Relations are evaluated at the time of the
change, because a Service may have been created, or have changed its selector, after its pods.

    pod web/a is controlled by replica set web/r        a changes      -> r
    a is released, and then adopted by web/s            a changes      -> r and s
    a is deleted                                        a is gone      -> s
"""

import asyncio
from collections.abc import Callable, Iterable

from podling.kube.control.informer import Informer
from podling.kube.objects.meta import Object

SLICE = 200
"""Number of objects notified per event loop iteration, which is a few milliseconds' work."""

#: The keys to enqueue for the object.
Relate = Callable[[Object], Iterable[str]]

LARGE = 32 << 10
"""Bytes above which an object takes so long to decode that a slice ends with it."""


class Subscriptions:
    """A controller's informer subscriptions, kept so that it can end them, as informers outlive
    it.
    """

    def __init__(self) -> None:
        self._ends: list[Callable[[], None]] = []

    async def add(self, informer: Informer, subscriber: Callable[[str], None]) -> None:
        """Notify `subscriber` of every change from now on, and first of every existing object.

        Existing objects are notified in slices, so that a hundred thousand do not block the loop;
        what changes meanwhile is notified immediately, and perhaps again.
        """
        backlog = informer.keys()
        self._ends.append(informer.subscribe(subscriber, existing=False))
        for start in range(0, len(backlog), SLICE):
            for key in backlog[start : start + SLICE]:
                informer.notify(subscriber, key)
                if len(informer.encoded(key) or b"") > LARGE:
                    await asyncio.sleep(0)
            await asyncio.sleep(0)

    async def relate(
        self, informer: Informer, relate: Relate, enqueue: Callable[[str], None]
    ) -> None:
        """Enqueue the keys that are related to each object that changes."""

        def changed(key: str) -> None:
            found: list[str] = []
            for state in informer.states(key):
                found += relate(state)
            for related in dict.fromkeys(found) if found else ():
                enqueue(related)

        await self.add(informer, changed)

    def end(self) -> None:
        for end in self._ends:
            end()
        self._ends.clear()
