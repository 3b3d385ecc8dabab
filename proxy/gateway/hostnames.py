"""Compares host name patterns: a name, `*.` and a suffix, or empty for every host. Pure."""

from collections.abc import Sequence


def covers(pattern: str, other: str) -> bool:
    """Whether `pattern` matches every host that `other` matches."""
    return pattern in ("", other) or (pattern.startswith("*.") and other.endswith(pattern[1:]))


def intersect(listener: str, route: Sequence[str]) -> tuple[str, ...]:
    """Return the patterns for the hosts that both a listener and a route accept."""
    found = (
        one if covers(listener, one) else listener
        for one in route or ("",)
        if covers(listener, one) or covers(one, listener)
    )
    return tuple(dict.fromkeys(found))
