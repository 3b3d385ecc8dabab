"""Parses and formats Kubernetes' two timestamp types, both RFC 3339 in UTC.

`Time` has whole seconds (`2006-01-02T15:04:05Z`), and `MicroTime` has six fractional digits
(`2006-01-02T15:04:05.000000Z`). Everywhere else, times are seconds since 1970.

An object's `managedFields` and conditions repeat the same few times in every write, so both parsing
and formatting are cached.
"""

import re
from datetime import UTC, datetime
from functools import lru_cache

_RFC3339 = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?(Z|[+-]\d\d:\d\d)", re.ASCII)

_MICRO_DIGITS = 6
_USUAL_LENGTH = len("2006-01-02T15:04:05Z")


def format_time(seconds: float) -> str:
    """Format seconds since 1970 as a `Time`, truncating the fraction as Go does."""
    return _format(seconds // 1, "seconds")


def format_micro_time(seconds: float) -> str:
    """Format seconds since 1970 as a `MicroTime`, rounded to the microsecond."""
    return _format(seconds, "microseconds")


@lru_cache(maxsize=4096)
def _format(seconds: float, precision: str) -> str:
    moment = datetime.fromtimestamp(seconds, UTC).replace(tzinfo=None)
    return f"{moment.isoformat(timespec=precision)}Z"


def parse_micro_time(text: str) -> float:
    """Parse a `MicroTime` into seconds since 1970. As in Go, it must have six fractional digits.

    Raises ValueError.
    """
    match = _RFC3339.fullmatch(text)
    if match is not None and len(match[2] or "") != _MICRO_DIGITS:
        raise ValueError(
            f'parsing time "{text}" as "2006-01-02T15:04:05.000000Z07:00": '
            f"it must have {_MICRO_DIGITS} digits of a fraction"
        )
    return parse_time(text)


def parse_time(text: str) -> float:
    """Parse any RFC 3339 time into seconds since 1970, with any offset and any number of digits.

    Raises ValueError, with a readable message, for everything that RFC 3339 does not allow.
    """
    return _parse_usual(text) if len(text) == _USUAL_LENGTH else _parse(text)


def _parse(text: str) -> float:
    match = _RFC3339.fullmatch(text)
    if match is None:
        raise ValueError(f"{text!r} is not a time such as 2006-01-02T15:04:05Z")
    clock, fraction, offset = match.groups()
    try:
        seconds = _whole_seconds(clock, offset)
    except ValueError as error:
        raise ValueError(f"{text!r} is not a time: {error}") from None
    return seconds + (float(f"0.{fraction}") if fraction else 0.0)


_parse_usual = lru_cache(maxsize=4096)(_parse)


@lru_cache(maxsize=4096)
def _whole_seconds(clock: str, offset: str) -> float:
    """Parse a time without its fraction, which may be of any length and so is kept out of the
    cache.
    """
    return datetime.fromisoformat(clock + ("+00:00" if offset == "Z" else offset)).timestamp()
