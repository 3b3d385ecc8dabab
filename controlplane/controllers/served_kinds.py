"""Which kinds there are to look after: custom ones come and go while the controllers run."""

import asyncio
import logging
from collections.abc import Callable, Iterable

from podling.aiokit.tasks import TaskSet
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.relations import Subscriptions
from podling.kube import kinds
from podling.kube.client.discovery import served_kinds
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import Informer
from podling.kube.kinds import Kind
from podling.kube.objects import versions
from podling.kube.objects.errors import ApiError

log = logging.getLogger(__name__)

PERIOD = 30.0
"""Seconds between two looks, whether or not a definition has changed; upstream's figure."""
NEEDED_VERBS = frozenset({"delete", "list", "watch"})
SYNC_SECONDS = 30.0
"""How long a new observer waits for kinds that cannot be listed, as where a conversion fails."""
EVENTS = frozenset({kinds.EVENT, kinds.EVENTS_EVENT})
"""Written all the time and without owners: not worth watching."""

#: Called for an object that has changed: its kind, the informer that has it, its key.
Observer = Callable[[Kind, Informer, str], None]


class ServedKinds:
    """Component: discovers the kinds, and watches the objects of each for its observers.

    Standbys have no observers, so that only the leader pays for following every kind.
    """

    name = "served-kinds"

    def __init__(
        self, context: ControllerContext, known: Iterable[Kind], period: float = PERIOD
    ) -> None:
        """`known` are there from the beginning; `period`: see PERIOD."""
        self._period = period
        self._context = context
        self._informers = context.informers
        self._versions: dict[tuple[str, str], Kind] = {}
        self._served: dict[tuple[str, str], Kind] = {}
        self._observers: dict[Observer, Subscriptions] = {}
        self._changed = asyncio.Event()
        self._definitions = Subscriptions()
        self._tasks = TaskSet(self.name)
        self._replace(known)

    @property
    def kinds(self) -> list[Kind]:
        """Every kind once, in the version that the server prefers."""
        return list(self._served.values())

    def find(self, api_version: str, kind: str) -> Kind | None:
        """A kind in any of its versions."""
        return self._versions.get((api_version, kind))

    def informer(self, kind: Kind) -> Informer | None:
        """Of one of `kinds`; None if it is served no more, or not followed."""
        if kind in EVENTS or self._served.get((kind.group, kind.plural)) != kind:
            return None
        return self._informers.informer(kind)

    async def start(self) -> None:
        definitions = self._informers.informer(kinds.CUSTOM_RESOURCE_DEFINITION)
        await self._definitions.add(definitions, lambda _: self._changed.set())
        self._tasks.spawn(self._run(), name="discovery")

    async def stop(self) -> None:
        self._definitions.end()
        await self._tasks.close()

    async def observe(self, observer: Observer) -> None:
        """Notify it of every existing object, and from now on of every change."""
        self._observers[observer] = Subscriptions()
        await self._wait_synced()
        for kind in self.kinds:
            await self._subscribe(observer, kind)

    def end(self, observer: Observer) -> None:
        """Stop notifying it."""
        if observer in self._observers:
            self._observers.pop(observer).end()

    async def refresh(self) -> None:
        """Discover what is served now. Raises ApiError or TransportError."""
        found = await served_kinds(self._context.client)
        new = self._replace(each.kind for each in found if each.verbs >= NEEDED_VERBS)
        for kind in new:
            for observer in tuple(self._observers):
                await self._subscribe(observer, kind)

    async def _wait_synced(self) -> None:
        """Have every kind read once, or as many as can be."""
        informers = [informer for kind in self.kinds if (informer := self.informer(kind))]
        try:
            async with asyncio.timeout(SYNC_SECONDS):
                for informer in informers:
                    await informer.wait_synced()
        except TimeoutError:
            unread = ", ".join(str(each.source) for each in informers if not each.synced)
            log.warning("going on without having read %s", unread)

    async def _run(self) -> None:
        backoff = self._context.backoff()
        while True:
            try:
                async with asyncio.timeout(self._period):
                    await self._changed.wait()
            except TimeoutError:
                log.debug("looking whether other kinds are served")
            self._changed.clear()
            try:
                await self.refresh()
                backoff.reset()
            except (ApiError, TransportError) as error:
                log.debug("what is served cannot be found out: %s", error)
                self._changed.set()
                await asyncio.sleep(backoff.next())

    def _replace(self, found: Iterable[Kind]) -> list[Kind]:
        """Watch exactly these kinds; returns the new ones."""
        preferred = sorted(found, key=lambda kind: versions.priority(kind.version))
        self._versions = {(kind.api_version, kind.kind): kind for kind in preferred}
        served: dict[tuple[str, str], Kind] = {}
        for kind in self._versions.values():
            served.setdefault((kind.group, kind.plural), kind)
        old, self._served = self._served, served
        for name, kind in old.items():
            if served.get(name) != kind:
                self._informers.forget(kind)
        return [kind for name, kind in served.items() if old.get(name) != kind]

    async def _subscribe(self, observer: Observer, kind: Kind) -> None:
        informer = self.informer(kind)
        if informer is None or observer not in self._observers:
            return
        followed = informer
        await self._observers[observer].add(followed, lambda key: observer(kind, followed, key))
