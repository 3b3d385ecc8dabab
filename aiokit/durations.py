"""Parses and shows durations in Go's flag syntax, such as 1h30m or 500ms. Pure."""

import contextlib
import re

UNITS = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
DAY = 86400.0
_NUMBER = r"\d+(?:\.\d*)?|\.\d+"
_PART = re.compile(rf"({_NUMBER})(ns|us|µs|ms|s|m|h)")
_OPTION = re.compile(rf"(?P<seconds>{_NUMBER})|(?:(?P<days>{_NUMBER})d)?(?P<rest>.*)")
LENGTH_MAX = 64
"""Most characters allowed in a duration, because the pattern backtracks on digits without a
unit.
"""


def parse(text: str) -> float:
    """Return the duration in seconds, or raise ValueError. As in Go, a bare 0 needs no unit."""
    if text == "0":
        return 0.0
    parts = _PART.findall(text[:LENGTH_MAX])
    if not parts or "".join(number + unit for number, unit in parts) != text:
        raise ValueError(f"{text!r} is not a duration such as 30m, 1h or 1h30m")
    return sum(float(number) * UNITS[unit] for number, unit in parts)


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
