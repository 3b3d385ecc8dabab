"""The feed that tells every view whether what it shows is current."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

from podling.tools.ui import failover
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session

INTERVAL: Final = 1.0
FAILURES: Final = 2
"""The rounds in a row in which no replica is ready. One may fall into an election."""


async def feed(session: Session, _: Parameters) -> AsyncGenerator[object, None]:
    """Replicas without a quorum answer from their caches, so no view notices that by itself."""
    failures = 0
    while True:
        ready = await asyncio.gather(*map(failover.is_ready, session.replicas.values()))
        failures = 0 if any(ready) else failures + 1
        yield {"isCurrent": failures < FAILURES}
        await asyncio.sleep(INTERVAL)
