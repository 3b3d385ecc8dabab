"""Remembers what the clients of a node have recently tried in vain, for the diagnosis.

Pure; `now` is the event loop's time in seconds. Records expire when they are read, with no timer.
"""

import math
from typing import Final

from podling.kube.objects.observations import Attempt, Failure

KEPT_SECONDS: Final = 600.0
"""Longer than a crashed container waits for its next start."""
PER_CLIENT, CLIENTS_MAX = 48, 256


class FailureRecords:
    """The records of one node. Beyond a limit, the one that failed longest ago gives way."""

    def __init__(self) -> None:
        self._clients: dict[str, dict[Attempt, tuple[float, float]]] = {}

    def add(self, client: str, attempt: Attempt, now: float) -> None:
        attempts = self._clients[client] = self._clients.pop(client, {})
        first, last = attempts.pop(attempt, (now, now))
        attempts[attempt] = (first if now - last < KEPT_SECONDS else now, now)
        if len(attempts) > PER_CLIENT:
            del attempts[next(iter(attempts))]
        if len(self._clients) > CLIENTS_MAX:
            del self._clients[next(iter(self._clients))]

    def seconds_since(self, client: str, attempt: Attempt, now: float) -> float:
        """Return how long ago a client has last tried this in vain, which may be forever."""
        return now - self._clients.get(client, {}).get(attempt, (0.0, -math.inf))[1]

    def read(self, now: float) -> dict[str, list[Failure]]:
        found = {
            client: [
                Failure(attempt, now - first, now - last)
                for attempt, (first, last) in attempts.items()
                if now - last < KEPT_SECONDS
            ]
            for client, attempts in self._clients.items()
        }
        self._clients = {client: each for client, each in self._clients.items() if found[client]}
        return {client: found[client] for client in self._clients}
