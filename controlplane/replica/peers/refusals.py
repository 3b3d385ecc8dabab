"""Rate-limits the log lines about a refused caller, which retries several times a second. Pure."""

from dataclasses import dataclass

INTERVAL = 60.0
"""Seconds between two lines about the same."""
MAX_CALLERS = 100
"""Of whom is remembered that they were spoken of; strangers cannot make it more."""


@dataclass(slots=True)
class _Logged:
    at: float
    suppressed: int = 0
    """Refusals since then."""


class Refusals:
    """Says which refusals are to be logged of: the first of a kind, and one in each `INTERVAL`."""

    def __init__(self) -> None:
        self._logged: dict[tuple[str, str], _Logged] = {}
        """By caller and reason, the longest logged first."""

    def line(self, peer: str, reason: str, now: float) -> str | None:
        """What to say of a refusal; None: nothing now.

        `peer` is as gRPC has it, `ipv4:HOST:PORT`; each attempt may come from another port.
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
            f"call from {peer} refused, as {logged.suppressed} before since the last time: {reason}"
        )
