"""A component of one coroutine is restarted or reported when it fails, and ends when it stops."""

import asyncio

import pytest

from podling.aiokit.concurrency.loop_component import LoopComponent
from tests.virtual_time import in_virtual_time


class FailsOnce(LoopComponent):
    name = "fails-once"

    def __init__(self, restarts):
        self.restarts, self.events = restarts, []
        super().__init__(lambda name, error: self.events.append(f"{name} died"))

    async def _run(self):
        if not self.events:
            self.events.append("failed")
            raise OSError
        try:
            await asyncio.Event().wait()
        finally:
            self.events.append("cancelled")


@pytest.mark.parametrize(("restarts", "end"), [(True, "cancelled"), (False, "fails-once/run died")])
@in_virtual_time
async def test_a_failed_loop_is_either_restarted_or_reported(restarts, end):
    component = FailsOnce(restarts)
    await component.start()
    await asyncio.sleep(60)
    await component.stop()
    assert component.events == ["failed", end]
