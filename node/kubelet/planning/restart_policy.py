"""Decides whether and when a container that ended is restarted. Pure.

The crash-loop back-off, with upstream's times (10 s, doubling to 5 minutes):

    first exit      restart immediately
    later exits     restart 10 s after the exit, then 20 s, 40 s, ... 300 s
    after a long run (twice the cap since the last restart), an exit counts as the first

Source: Kubernetes documentation, "Pod Lifecycle", sections "Restart policy" and "Container
restarts".
"""

import math
from dataclasses import dataclass, field

from podling.aiokit.timing import backoff
from podling.kube.objects.meta import Object

ALWAYS = "Always"
NEVER = "Never"
RESTART_ALL = "RestartAllContainers"


def rule_action(spec: Object, exit_code: int) -> str:
    """The action of the first of a container's `restartPolicyRules` that matches; else empty."""
    for rule in spec.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes") or {}
        if (exit_code in (codes.get("values") or ())) == (codes.get("operator") == "In"):
            return str(rule["action"])
    return ""


def should_restart(policy: str, exit_code: int) -> bool:
    """Return whether a container that ended with `exit_code` restarts under this restart policy."""
    if policy == NEVER:
        return False
    return policy == ALWAYS or exit_code != 0


@dataclass(frozen=True, slots=True)
class DelayRange:
    """Delays that double from `initial` to `cap`, in seconds."""

    initial: float = 10.0
    cap: float = 300.0


@dataclass(slots=True)
class _Entry:
    restarts: int
    since: float
    """When the container was last restarted, by the monotonic clock."""
    attempt: int
    """The attempt number of that last restart."""


@dataclass(slots=True)
class RestartHistory:
    """The crash-loop back-off of each container in one pod, by name."""

    delays: DelayRange
    _entries: dict[str, _Entry] = field(default_factory=dict)

    def delay(self, name: str, ended_at: float, attempt: float = math.inf) -> float:
        """Seconds that container `name` has to wait after its end at `ended_at`."""
        entry = self._entries.get(name)
        # An earlier attempt has had its delay, and its successor is being started.
        if entry is None or attempt < entry.attempt or self._backoff_expired(entry, ended_at):
            return 0.0
        return backoff.delay(self.delays.initial, self.delays.cap, entry.restarts)

    def restarted(
        self, name: str, now: float, attempt: int = 0, ended_at: float = math.inf
    ) -> None:
        """Record a restart of container `name`, which doubles its next delay.

        A late restart does not make the run that ended at `ended_at` a long one.
        """
        entry = self._entries.get(name)
        if entry is None or self._backoff_expired(entry, min(now, ended_at)):
            self._entries[name] = _Entry(1, now, attempt)
            return
        entry.restarts += 1
        entry.since, entry.attempt = now, attempt

    def has(self, name: str) -> bool:
        return name in self._entries

    def forget(self, name: str) -> None:
        """Reset the crash-loop delay of container `name`."""
        self._entries.pop(name, None)

    def _backoff_expired(self, entry: _Entry, now: float) -> bool:
        return now - entry.since > 2 * self.delays.cap
