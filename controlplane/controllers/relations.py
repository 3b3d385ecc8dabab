"""From the key of an object that changed to the keys that must be reconciled.

What the object was related to before the change counts too, and relations are evaluated when it
changes: a Service may have been created, or have changed its selector, after its pods.

    pod web/a is controlled by replica set web/r        a changes      -> r
    a is released, and then adopted by web/s            a changes      -> r and s
    a is deleted                                        a is gone      -> s
"""

import asyncio
from collections.abc import Callable, Iterable

from podling.kube.control.informer import Informer
from podling.kube.objects.meta import Object

SLICE = 200
"""Objects notified in one pass of the loop: a few milliseconds' work."""

#: The keys to enqueue for the object.
Relate = Callable[[Object], Iterable[str]]


def related_keys(informer: Informer, relate: Relate, key: str) -> list[str]:
    """What the object relates to, as it is and as it was before the change being notified."""
    before, now = informer.previous(key), informer.view(key)
    found = [] if before is None else list(relate(before))
    if now is not None:
        found += relate(now)
    return found and list(dict.fromkeys(found))


class Subscriptions:
    """What a controller listens to, so that it can stop listening: informers outlive it."""

    def __init__(self) -> None:
        self._ends: list[Callable[[], None]] = []

    async def add(self, informer: Informer, subscriber: Callable[[str], None]) -> None:
        """Notify `subscriber` of every change from now on, and first of every existing object.

        Existing objects are notified in slices, so that a hundred thousand do not block the loop;
        what changes meanwhile is notified immediately, and perhaps again.
        """
        backlog: list[str] = []
        hear = backlog.append

        def tell(key: str) -> None:
            hear(key)

        self._ends.append(informer.subscribe(tell))
        hear = subscriber
        for start in range(0, len(backlog), SLICE):
            for key in backlog[start : start + SLICE]:
                informer.notify(subscriber, key)
            await asyncio.sleep(0)

    async def relate(
        self, informer: Informer, relate: Relate, enqueue: Callable[[str], None]
    ) -> None:
        """Enqueue the keys that are related to each object that changes."""

        def changed(key: str) -> None:
            for related in related_keys(informer, relate, key):
                enqueue(related)

        await self.add(informer, changed)

    def end(self) -> None:
        for end in self._ends:
            end()
        self._ends.clear()
