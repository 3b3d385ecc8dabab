"""Formats values as Go prints them, because clients compare upstream's messages as text."""

from typing import Any

import orjson


def number(value: float) -> str:
    """Format a number like Go's `%v`: without `.0`, and floats with an exponent from a million
    up.
    """
    if isinstance(value, int):
        return str(value)
    if value == 0 or 1e-4 <= abs(value) < 1e6:
        return repr(value).removesuffix(".0")
    return next(text for digits in range(18) if float(text := f"{value:.{digits}e}") == value)


def value(found: Any) -> str:
    """Format a value for `Invalid value: …`: strings quoted, objects as JSON with sorted keys."""
    if isinstance(found, int | float) and not isinstance(found, bool):
        return number(found)
    text = orjson.dumps(_whole(found), option=orjson.OPT_SORT_KEYS).decode()
    if isinstance(found, dict | list):
        for char in "<>&":
            text = text.replace(char, f"\\u{ord(char):04x}")
    return text


def _whole(found: Any) -> Any:
    """Return the same JSON with whole floats turned into integers, so that 4.0 prints as 4."""
    if isinstance(found, dict):
        return {key: _whole(one) for key, one in found.items()}
    if isinstance(found, list):
        return [_whole(one) for one in found]
    if isinstance(found, float) and found.is_integer() and abs(found) < 1e18:
        return int(found)
    return found
