"""Sends a page the rows of the timeline: first the latest, and then the whole history."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube.objects.meta import Object
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session
from podling.tools.ui.views.timeline import document
from podling.tools.ui.views.timeline.following import Follower

GATHER_SECONDS: Final = 0.1
"""The least time between two messages to a page."""
PREVIEW_REVISIONS: Final = 100
BEHIND_MAX: Final = 20
"""The revisions by which the whole history may lag when it takes the place of the short one."""


class TimelineFeed:
    """A long history takes many seconds to read, so a short one is shown meanwhile."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._whole = Follower(session)
        self._shown = Follower(session, last=PREVIEW_REVISIONS)
        self._reading: asyncio.Task[None] | None = None
        # Writes can be read later, but their writers and causes are recorded only from now on.
        session.keep_for_each(lambda _, client: self._whole.follow_writers(client), "writers")

    async def rows(self, _: Parameters) -> AsyncGenerator[object]:
        self._reading = self._reading or self._session.tasks.spawn(self._read(), name="timeline")
        history, version = None, 0
        state: Object = {}
        while True:
            shown = self._shown
            news, is_first, history = shown.news, shown.history is not history, shown.history
            changed, version = history.rows_since(0 if is_first else version), history.version
            before, state = state, shown.state()
            if shown is not self._whole:
                state["isCurrent"] = False
            if is_first or changed or state != before:
                yield {"isFirst": is_first, "rows": changed, "state": state}
                await asyncio.sleep(GATHER_SECONDS)
            await news.wait()

    async def difference(self, parameters: Parameters) -> object:
        write = self._shown.history.get(parameters.get("id", ""))
        if write is None:
            raise ValueError("This write is no longer kept.")
        return write.difference()

    async def export(self, _: Parameters) -> object:
        """Return the text of a file with all the writes that the pages show."""
        content = await document.content(self._shown, self._session.config.server)
        return document.page(content).decode()

    async def _read(self) -> None:
        preview = self._shown
        async with TaskSet("preview") as tasks:
            tasks.spawn(preview.follow_writes(), name="writes")
            while not preview.is_current:
                await preview.news.wait()
            self._session.tasks.keep(self._whole.follow_writes, name="writes")
            while (
                not self._whole.is_current or self._whole.revision < preview.revision - BEHIND_MAX
            ):
                await self._whole.news.wait()
        self._shown = self._whole
        preview.announce()
