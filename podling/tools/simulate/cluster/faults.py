"""Random faults injected into the scheduler and the controllers of a simulated cluster.

Faults are injected at writes, where they matter: the process is killed just before or after the
write, the request or its response is lost, or the wall clock jumps. Each watch lags independently,
so that caches disagree.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from enum import StrEnum
from random import Random

from podling.kube.client.transport import (
    HttpRequest,
    HttpResponse,
    HttpStream,
    Transport,
    TransportError,
)
from podling.tools.simulate.api_link import ApiLink
from podling.tools.simulate.cluster.wall_clock import SteppingClock
from podling.tools.simulate.traces import Trace

LATENCY = (0.001, 0.01)
"""Minimum and maximum latency in seconds of a request, and of a watch chunk that does not lag."""
LAG = 8.0
"""Maximum lag of a watch, in seconds."""
CONGESTION = 0.01
"""Seconds after a fault during which half of all events lag. The combination does the most harm."""
OUTAGE = 25.0
"""Duration of a network partition in seconds. It is longer than a leader election lease."""
CLOCK_JUMP = (3.0, 30.0)
"""Minimum and maximum seconds of a backward clock step or a machine sleep.

Jumps of hours change the expected outcome, so only the `clock-jumps` scenario has them.
"""
IDLE_WATCH = {"timeoutSeconds": "1000000", "allowWatchBookmarks": "false"}
"""Watch parameters used while there are no faults.

Without them, renewing seventy watches would be most of the cost of simulating an idle day.
"""
KILL_CHANCE = 0.2
"""Probability of killing a controller at a write.

It is divided by ten after each kill of that controller, so that rare writers get their share.
"""


class Fault(StrEnum):
    """A fault that can be injected at a write."""

    KILL_BEFORE = "kill-before"
    KILL_AFTER = "kill-after"
    LOST_REQUEST = "lost-request"
    LOST_RESPONSE = "lost-response"
    BROKEN_WATCHES = "broken-watches"
    PARTITION = "partition"
    CLOCK_STEP = "clock-step"
    SLEEP = "sleep"


WEIGHTS = {
    Fault.LOST_REQUEST: 10,
    Fault.LOST_RESPONSE: 20,
    Fault.BROKEN_WATCHES: 2,
    Fault.PARTITION: 1,
    Fault.CLOCK_STEP: 2,
    Fault.SLEEP: 2,
}


class Faults:
    """Decides which faults to inject, for all replicas. The fault rates depend on the seed."""

    def __init__(self, rng: Random, trace: Trace, clock: SteppingClock) -> None:
        self._clock = clock
        self._congested_until = 0.0
        self._rng = rng
        self._trace = trace
        self._loss_rate = rng.choice((0.02, 0.1, 0.2))
        self._lag_rate = rng.choice((0.0, 0.05, 0.3))
        self.active = False
        self.writers: set[str] = set()
        """The controllers that have written while faults were active."""
        self.killed: Counter[str] = Counter()
        """The number of kills, by the controller that was writing at the time."""

    def latency(self) -> float:
        return self._rng.uniform(*LATENCY)

    def watch_delay(self) -> float:
        rate = 0.5 if self._clock.elapsed < self._congested_until else self._lag_rate
        lags = self.active and self._rng.random() < rate
        return self._rng.uniform(0, LAG) if lags else self.latency()

    def at(self, controller: str, request: HttpRequest) -> Fault | None:
        """Return the fault to inject at this request, or None."""
        routine = "/leases" in request.path or "/events" in request.path
        if not self.active or request.method == "GET" or routine:
            return None
        self.writers.add(controller)
        if self._rng.random() < KILL_CHANCE / 10 ** self.killed[controller]:
            self.killed[controller] += 1
            fault = self._rng.choice((Fault.KILL_BEFORE, Fault.KILL_AFTER))
        elif self._rng.random() < self._loss_rate:
            [fault] = self._rng.choices(list(WEIGHTS), list(WEIGHTS.values()))
        else:
            return None
        self._congested_until = self._clock.elapsed + CONGESTION
        self._trace.note(fault, f"{controller}: {request.method} {request.path}")
        if fault in (Fault.CLOCK_STEP, Fault.SLEEP):
            self._clock.step(self._rng.uniform(*CLOCK_JUMP) * (1 if fault is Fault.SLEEP else -1))
        return fault


class FaultyLink(ApiLink):
    """An `ApiLink` that injects the faults that `Faults` chooses."""

    def __init__(self, transport: Transport, faults: Faults, kill: Callable[[], None]) -> None:
        """`kill` ends the process that sends through this link."""
        super().__init__(transport)
        self._faults = faults
        self._kill = kill
        self.watch_delay = faults.watch_delay

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        await asyncio.sleep(self._faults.latency())
        fault = None if self.down else self._faults.at(_controller(), request)
        if fault is Fault.KILL_BEFORE:
            self._kill()
        if fault is Fault.LOST_REQUEST:
            raise TransportError("connection reset")
        response = await super().request(request, timeout=timeout)
        if fault is Fault.KILL_AFTER:
            self._kill()
        if fault is Fault.PARTITION:
            self.down = True
            asyncio.get_running_loop().call_later(OUTAGE, self._heal)
        if fault in (Fault.BROKEN_WATCHES, Fault.PARTITION):
            self.break_watches()
        await asyncio.sleep(self._faults.latency())
        if fault in (Fault.LOST_RESPONSE, Fault.PARTITION):
            raise TransportError("connection reset")
        return response

    async def stream(self, request: HttpRequest, *, timeout: float) -> HttpStream:
        if not self._faults.active:
            request = replace(request, query={**request.query, **IDLE_WATCH})
        return await super().stream(request, timeout=timeout)

    def _heal(self) -> None:
        self.down = False


def _controller() -> str:
    """Return the name of the controller that runs the current task: `job` for `job/worker-0`."""
    task = asyncio.current_task()
    owner, named, _ = (task.get_name() if task else "").partition("/")
    return owner if named else "unnamed"
