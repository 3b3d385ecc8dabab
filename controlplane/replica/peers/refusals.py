"""Rate-limits the log lines about a refused caller, which retries several times a second. Pure."""

from dataclasses import dataclass

INTERVAL = 60.0
"""Seconds between log lines about the same caller and reason."""
MAX_CALLERS = 100
"""Most callers remembered, so that strangers cannot make the table grow without limit."""


@dataclass(slots=True)
class _Logged:
    at: float
    suppressed: int = 0
    """Number of refusals since the last log line."""


class Refusals:
    """Decides which refusals to log: the first for a caller and reason, then one per `INTERVAL`."""

    def __init__(self) -> None:
        self._logged: dict[tuple[str, str], _Logged] = {}
        """The last log line for each (caller, reason), oldest first."""

    def line(self, peer: str, reason: str, now: float) -> str | None:
        """Return the log line for a refusal, or None if it is suppressed.

        `peer` is `HOST:PORT`. Each attempt may come from another port.
        """
        kind = (peer.rpartition(":")[0], reason)
        logged = self._logged.get(kind)
        if logged is not None and now - logged.at < INTERVAL:
            logged.suppressed += 1
            return None
        self._logged.pop(kind, None)
        self._logged[kind] = _Logged(now)
        if len(self._logged) > MAX_CALLERS:
            del self._logged[next(iter(self._logged))]
        if logged is None or not logged.suppressed:
            return f"call from {peer} refused: {reason}"
        return (
            f"call from {peer} refused ({logged.suppressed} similar refusals were not "
            f"logged): {reason}"
        )
