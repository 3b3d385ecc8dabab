"""Keeps requests waiting while their Service's pods are being replaced."""

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass

from podling.proxy.http_core.limits import Limits

BODY_BYTES = 1 << 20
"""How much of a held request's body is read. Only a client that is read is seen to leave."""
STARTING_SECONDS = 60.0
"""For how long after a replacement its new pod may take to become ready."""
NOTICE_SECONDS = 0.5
"""How long a pod may have been stopping before the proxy hears of it."""
PACE_SECONDS = 0.002
"""The time between two requests that go on, so that they do not overflow the pod's backlog."""


@dataclass(slots=True)
class _Use:
    requests: int = 0
    size: int = 0


class Hold:
    """One waiting request. `resume` is called once, unless the hold is canceled first."""

    def __init__(self, holds: Holds, service: str, route: str, resume: Callable[[], None]) -> None:
        self.service, self.route, self.size = service, route, 0
        self._holds = holds
        self._resume = resume
        self._timer: asyncio.TimerHandle | None = None

    def resume_in(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(seconds, self._end)

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._holds.leave(self)

    def _end(self) -> None:
        self.cancel()
        self._resume()


class Holds:
    """The waiting requests of a node, and the Services for which they may wait."""

    def __init__(self) -> None:
        self._until: dict[str, float] = {}
        self._waiting: dict[str, dict[Hold, bool]] = {}
        """By Service and in order of arrival, each with whether it is about to go on."""
        self._routes: dict[str, _Use] = {}
        self._size = 0

    def changed(self, service: str, *, is_replacing: bool, is_settled: Callable[[], bool]) -> None:
        """Learn of a change. A Service `is_settled` if it has a ready endpoint, or is gone."""
        now = asyncio.get_running_loop().time()
        if is_replacing:
            self._until[service] = math.inf
        elif (until := self._until.pop(service, 0.0)) > now and not is_settled():
            self._until[service] = min(until, now + STARTING_SECONDS)
        waiting = self._waiting.get(service, {})
        for place, (hold, is_due) in enumerate(list(waiting.items())):
            if not is_due:
                waiting[hold] = True
                hold.resume_in(place * PACE_SECONDS)

    def is_expected(self, service: str) -> bool:
        """Whether the Service is expected to have new endpoints soon."""
        return self._until.get(service, 0.0) > asyncio.get_running_loop().time()

    def enter(self, hold: Hold, size: int, limits: Limits) -> bool:
        """Count a request of `size` bytes as waiting, and return whether its route has room."""
        use = self._routes.setdefault(hold.route, _Use())
        use.requests += 1
        self._waiting.setdefault(hold.service, {})[hold] = False
        return self.grow(hold, size, limits) and use.requests <= limits.held_requests

    def grow(self, hold: Hold, size: int, limits: Limits) -> bool:
        """Count more bytes of a waiting request, and return whether its route has room for them."""
        use = self._routes[hold.route]
        hold.size += size
        use.size += size
        self._size += size
        # Each route gets at most half of what the others leave free.
        return 2 * use.size <= limits.held_bytes - (self._size - use.size)

    def leave(self, hold: Hold) -> None:
        if self._waiting.get(hold.service, {}).pop(hold, None) is None:
            return
        use = self._routes[hold.route]
        use.requests -= 1
        use.size -= hold.size
        self._size -= hold.size
        if not use.requests:
            del self._routes[hold.route]
        if not self._waiting[hold.service]:
            del self._waiting[hold.service]
