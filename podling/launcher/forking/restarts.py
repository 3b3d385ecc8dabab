"""Decides when a process that crashed is started again. Pure.

A process that exits with 0, or that SIGKILL or SIGTERM ended, was stopped on purpose (as by
`podling chaos kill`) and stays down. Any other end is a crash.
"""

from signal import SIGKILL, SIGTERM

ON_PURPOSE = (0, -SIGKILL, -SIGTERM)
"""Exit codes, as `os.waitstatus_to_exitcode` gives them."""
FIRST_DELAY, DELAY_MAX = 0.5, 30.0
"""Seconds before a restart; doubled with each crash in a row."""
HEALTHY_SECONDS = 60.0
"""A process that ran for this long starts over with the first delay."""
SETTLE_SECONDS = 1.0
"""How long a process must have run before those that depend on it are restarted."""


class Restarts:
    """All times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self._started: dict[str, float] = {}
        self._delays: dict[str, float] = {}
        self._due: dict[str, float] = {}

    @property
    def pending(self) -> list[str]:
        """The processes that have crashed and wait for their restart."""
        return list(self._due)

    def started(self, name: str, now: float) -> None:
        self._started[name] = now
        self.cancel(name)

    def ended(self, name: str, exit_code: int, now: float) -> None:
        """Schedule a restart if the process crashed; one that never `started` is ignored."""
        started = self._started.pop(name, None)
        if started is None:
            return
        if exit_code in ON_PURPOSE or now - started >= HEALTHY_SECONDS:
            self._delays.pop(name, None)
        if exit_code not in ON_PURPOSE:
            self.failed(name, now)

    def failed(self, name: str, now: float) -> None:
        """The process crashed or could not be started: try again after a longer delay."""
        delay = self._delays.get(name, FIRST_DELAY)
        self._delays[name] = min(2 * delay, DELAY_MAX)
        self._due[name] = now + delay

    def postpone(self, name: str, now: float) -> None:
        """Something is in the way of the restart: look again soon, without more back-off."""
        self._due[name] = now + SETTLE_SECONDS

    def cancel(self, name: str) -> None:
        self._due.pop(name, None)

    def is_settling(self, name: str, now: float) -> bool:
        """Whether the process has started so recently that it may still fail at once."""
        return name in self._started and now - self._started[name] < SETTLE_SECONDS

    def due(self, now: float) -> list[str]:
        return [name for name, when in self._due.items() if when <= now]

    def timeout(self, now: float) -> float | None:
        """Seconds until the next restart is due; None if there is none."""
        return max(0.0, min(self._due.values()) - now) if self._due else None
