"""The feed that tells every view whether what it shows is current."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from typing import Final

from podling.kube.client.client import Client
from podling.tools.ui import failover
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session

INTERVAL: Final = 1.0
ANSWER_SECONDS: Final = 2.0
"""A replica that is paused, or that waits for a quorum, does not answer at all."""
FAILURES: Final = 2
"""Consecutive checks without a ready replica before the page warns. One may hit an election."""


async def feed(session: Session, _: Parameters) -> AsyncGenerator[object]:
    async with contextlib.aclosing(checks(session)) as results:
        async for is_current in results:
            yield {"isCurrent": is_current}


async def checks(session: Session) -> AsyncGenerator[bool]:
    """Yield whether there is a quorum. Other feeds miss its loss, because caches still answer."""

    async def is_ready(replica: Client) -> bool:
        try:
            return await asyncio.wait_for(failover.is_ready(replica), ANSWER_SECONDS)
        except TimeoutError:
            return False

    failures = 0
    while True:
        ready = await asyncio.gather(*map(is_ready, session.replicas.values()))
        failures = 0 if any(ready) else failures + 1
        yield failures < FAILURES
        await asyncio.sleep(INTERVAL)
