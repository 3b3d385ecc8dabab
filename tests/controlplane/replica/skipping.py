"""Lets timeouts pass at once in tests that use real sockets."""

import asyncio

from tests.steady_loop import SteadyLoop


class SkippingLoop(SteadyLoop):
    skipped = 0.0

    def time(self) -> float:
        return super().time() + self.skipped


async def skip(seconds: float) -> None:
    """Move the clock, and give the timers that are now due a few turns of the loop."""
    asyncio.get_running_loop().skipped += seconds
    for _ in range(20):
        await asyncio.sleep(0)
