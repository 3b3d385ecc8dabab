"""The clock of a cluster, which tests can advance."""

import math
from datetime import datetime, timedelta

from podling.cluster.clients.admin_client import AdminClient

TIMEOUT = 120.0
MARGIN = 10.0
"""Extra seconds on the client's timeout, so that the server's more detailed error arrives first."""


class Clock:
    """The cluster's own time. The methods raise ApiError if the cluster refuses or times out."""

    def __init__(self, api: AdminClient) -> None:
        self._api = api

    def now(self) -> datetime:
        """Return the cluster's time, in UTC."""
        return datetime.fromisoformat(self._api.control("GET", "clock")["now"])

    def offset(self) -> timedelta:
        """Return how far the cluster's time is ahead of real time."""
        return timedelta(seconds=self._api.control("GET", "clock")["offsetSeconds"])

    def advance(self, duration: str | float | timedelta, timeout: float = TIMEOUT) -> datetime:
        """Move the cluster's time forward, wait until it has caught up, and return the new time.

        `duration` is text such as `25h` or `7d`, seconds, or a timedelta. `timeout` is in real
        seconds.
        """
        if isinstance(duration, timedelta):
            duration = duration.total_seconds()
        if not isinstance(duration, str) and not math.isfinite(duration):
            duration = str(duration)  # JSON has no such numbers, and the server says what is valid.
        body = {"duration": duration, "timeoutSeconds": timeout}
        answer = self._api.control("POST", "clock/advance", body, timeout + MARGIN)
        return datetime.fromisoformat(answer["now"])

    def wait_until_idle(self, timeout: float = TIMEOUT) -> None:
        """Wait until the scheduler, controllers and kubelets have done all that is due by now."""
        self._api.control("POST", "clock/idle", {"timeoutSeconds": timeout}, timeout + MARGIN)
