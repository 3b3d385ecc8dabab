"""The view Timeline: every write, with its writer, its difference and its cause.

The page gets each row once, and then filters them and follows their causes by itself. So it works
the same in an exported file.
"""

import asyncio
from collections.abc import AsyncGenerator
from functools import cache
from typing import Final

from podling.ui.endpoints import Endpoints, Parameters
from podling.ui.session import Session
from podling.ui.views.timeline.following import Follower

GATHER_SECONDS: Final = 0.15
"""The least time between two messages to a page."""


def endpoints(session: Session) -> Endpoints:
    follower = Follower(session)
    # Writes can be read later, but their writers and causes are recorded only from now on.
    for name, client in session.replicas.items():
        session.tasks.spawn(follower.follow_writers(client), name=f"writers of {name}")

    @cache
    def begin() -> None:
        session.tasks.spawn(follower.follow_writes(), name="writes")

    async def rows(_: Parameters) -> AsyncGenerator[object, None]:
        begin()
        generation, version, state = -1, 0, None
        while True:
            news, history = follower.news, follower.history
            is_first = generation != follower.generation
            changed = history.rows_since(0 if is_first else version)
            generation, version = follower.generation, history.version
            before, state = state, follower.state()
            if is_first or changed or state != before:
                yield {"isFirst": is_first, "rows": changed, "state": state}
                await asyncio.sleep(GATHER_SECONDS)
            await news.wait()

    async def difference(parameters: Parameters) -> object:
        write = follower.history.get(parameters.get("id", ""))
        if write is None:
            raise ValueError("This write is no longer kept.")
        return write.difference()

    return Endpoints({"timeline-difference": difference}, {"timeline": rows})
