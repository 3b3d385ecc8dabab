"""The wall clock of a simulated cluster."""

from podling.tools.simulate.event_loop import VirtualTime
from podling.tools.simulate.traces import Trace


class SteppingClock:
    """A `WallClock` that can be stepped. The event loops' monotonic clocks are not affected.

    To a process, waking from machine sleep looks like a forward step of the wall clock.
    """

    def __init__(self, time: VirtualTime, trace: Trace, epoch: float) -> None:
        self._time = time
        self._trace = trace
        self._epoch = epoch

    def __call__(self) -> float:
        return self._epoch + self._time.now

    @property
    def elapsed(self) -> float:
        """Seconds of virtual time since the simulation began, regardless of clock steps."""
        return self._time.now

    def step(self, seconds: float) -> None:
        self._trace.note("clock", f"jumps by {seconds:+.1f} s")
        self._epoch += seconds
