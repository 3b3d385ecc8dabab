"""An event loop with real sockets, whose clock stands still until the test moves it."""

import asyncio
import math
import selectors
import time

HUNG_SECONDS = 30


class _Selector(selectors.DefaultSelector):
    now = 0.0
    is_moving = False

    def select(self, timeout=None):
        if (events := super().select(0)) or timeout == 0:
            return events
        if self.is_moving:
            self.now += timeout
            return []
        return super().select()


class ManualLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        self._hands = _Selector()
        self._timers = []
        super().__init__(self._hands)

    def time(self):
        return self._hands.now

    def call_at(self, *args, **kwargs):
        self._timers.append(super().call_at(*args, **kwargs))
        return self._timers[-1]

    @property
    def timers(self):
        """The seconds that are left of each running timer."""
        left = (round(one.when() - self.time(), 6) for one in self._timers if not one.cancelled())
        return sorted(each for each in left if 0 < each < math.inf)

    @property
    def watched(self):
        """The descriptors that have a reader or a writer."""
        return set(self._hands.get_map())

    async def advance(self, seconds):
        """Run all that is due within this time, without waiting for packets that are under way."""
        self._hands.is_moving = True
        try:
            await asyncio.sleep(seconds)
            await asyncio.sleep(1e-8)  # It ends once nothing else is ready.
        finally:
            self._hands.is_moving = False

    async def run_out(self, seconds):
        """Wait until a timer of this length runs, and let it end."""
        await soon(lambda: seconds in self.timers)
        await self.advance(seconds)


async def soon(condition):
    """Return the first true result of `condition`, while the clock stands."""
    deadline = time.perf_counter() + HUNG_SECONDS
    while not (found := condition()):
        assert time.perf_counter() < deadline, "it has not happened"
        await asyncio.sleep(0)
    return found
