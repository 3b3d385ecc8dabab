"""Parses and shows durations in Go's syntax, such as 1h30m or 500ms. Pure."""

import contextlib
import re
from collections.abc import Mapping

SECOND = 10**9
UNITS = {
    "ns": 1,
    "us": 10**3,
    "\N{MICRO SIGN}s": 10**3,
    "\N{GREEK SMALL LETTER MU}s": 10**3,
    "ms": 10**6,
    "s": SECOND,
    "m": 60 * SECOND,
    "h": 3600 * SECOND,
}
"""The length of each of Go's units in nanoseconds."""
DAY = 86400.0
_NUMBER = r"[0-9]+(?:\.[0-9]*)?|\.[0-9]+"
_PART = re.compile(rf"({_NUMBER})([^0-9.]+)")
_PARTS = re.compile(rf"(?:{_PART.pattern})+")
_OPTION = re.compile(rf"(?P<seconds>{_NUMBER})|(?:(?P<days>{_NUMBER})d)?(?P<rest>.*)")
LENGTH_MAX = 64
"""Most characters allowed in a duration that a user gives to Podling itself."""


def nanoseconds(text: str, units: Mapping[str, int] = UNITS) -> int:
    """Parse a duration as Go's `time.ParseDuration` does, or raise ValueError.

    It may have a sign, must fit into 64 bits, and needs no unit if it is a bare 0.
    """
    unsigned = text[1:] if text.startswith(("+", "-")) else text
    if unsigned == "0":
        return 0
    parts = _PART.findall(unsigned) if _PARTS.fullmatch(unsigned) else []
    if not parts or any(unit not in units for _, unit in parts):
        raise ValueError(f'time: invalid duration "{text}"')
    total = 0
    for number, unit in parts:
        whole, _, fraction = number.partition(".")
        total += int(whole + fraction) * units[unit] // 10 ** len(fraction)
    total = -total if text.startswith("-") else total
    if not -(2**63) <= total < 2**63:
        raise ValueError(f'time: invalid duration "{text}"')
    return total


def parse(text: str) -> float:
    """Return a duration without a sign in seconds, or raise ValueError."""
    with contextlib.suppress(ValueError):
        if not text.startswith(("+", "-")):
            return nanoseconds(text) / SECOND
    raise ValueError(f"{text!r} is not a duration such as 30m, 1h or 1h30m")


def is_between(text: str, least: float, most: float) -> bool:
    """Return whether `parse` reads a text as a number of seconds from `least` to `most`.

    >>> is_between("1m", 0, 60), is_between("61s", 0, 60), is_between("soon", 0, 60)
    (True, False, False)
    """
    try:
        return len(text) <= LENGTH_MAX and least <= parse(text) <= most
    except ValueError:
        return False


def parse_option(text: str) -> float:
    """Like `parse`, for a duration that a user gives to Podling itself.

    It may also begin with days, and a bare number means seconds.

    >>> parse_option("1d12h"), parse_option("1.5")
    (129600.0, 1.5)
    """
    found = _OPTION.fullmatch(text) if 0 < len(text) <= LENGTH_MAX else None
    with contextlib.suppress(ValueError):
        if found and found["seconds"]:
            return float(text)
        if found:
            return float(found["days"] or 0) * DAY + (parse(found["rest"]) if found["rest"] else 0)
    raise ValueError(f"{text!r} is not a duration such as 30s, 1h30m or 7d")


def show(seconds: float) -> str:
    """Return a duration to the millisecond, in the syntax that `parse` reads: 25h or 1m30.5s."""
    minutes, millis = divmod(round(seconds * 1000), 60_000)
    parts = zip((*divmod(minutes, 60), millis / 1000), "hms", strict=True)
    return "".join(f"{number:g}{unit}" for number, unit in parts if number) or "0s"
