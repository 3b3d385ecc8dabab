"""Validates numbers against a schema's limits, with Go's numeric ranges and formatting."""

import math
from collections.abc import Iterator

from podling.kube.custom import go_format
from podling.kube.custom.structural import Structural

_LARGEST_FLOAT32 = 3.4028234663852886e38
_LARGEST_WHOLE = 2**53 - 1


def is_whole(value: float) -> bool:
    """Whether a float counts as an integer, as 3.0 does."""
    if not math.isfinite(value) or abs(value) > _LARGEST_WHOLE:
        return False
    nearest = round(value)
    return value == nearest or abs(value - nearest) < 1e-9 * (abs(value) + abs(nearest))


def misfits(node: Structural, value: float) -> Iterator[str]:
    """Yield an error if the number, or a limit in the schema, does not fit the type and format."""
    kind = node.types[0] if len(node.types) == 1 else ""
    form = node.format if kind else ""
    if not kind:
        return
    rules = node.rules
    for what, number in (
        ("Checked", value),
        ("MultipleOf", rules.get("multipleOf")),
        ("Minimum boundary", rules.get("minimum")),
        ("Maximum boundary", rules.get("maximum")),
    ):
        if number is not None and not _fits(number, kind, form):
            described = f"with format {form}" if form else "(default format)"
            yield f"{what} value must be of type {kind} {described}"


def _fits(value: float, kind: str, form: str) -> bool:
    if kind == "integer":
        bits = 32 if form == "int32" else 64
        whole = isinstance(value, int) or value.is_integer()
        return whole and -(1 << bits - 1) <= value < 1 << bits - 1
    return form != "float" or abs(value) <= _LARGEST_FLOAT32


def violations(node: Structural, value: float) -> Iterator[str]:
    """Yield each limit that the number violates, worded like `less than or equal to 10`."""
    rules = node.rules
    factor, most, least = rules.get("multipleOf"), rules.get("maximum"), rules.get("minimum")
    if factor is not None and not _is_multiple(value, factor):
        yield f"a multiple of {go_format.number(factor)}"
    if most is not None:
        most = _comparable(node, most, value)
        if rules.get("exclusiveMaximum"):
            if value >= most:
                yield f"less than {go_format.number(most)}"
        elif value > most:
            yield f"less than or equal to {go_format.number(most)}"
    if least is not None:
        least = _comparable(node, least, value)
        if rules.get("exclusiveMinimum"):
            if value <= least:
                yield f"greater than {go_format.number(least)}"
        elif value < least:
            yield f"greater than or equal to {go_format.number(least)}"


def _comparable(node: Structural, limit: float, value: float) -> float:
    """Return the limit to compare with. For an integer value, Go truncates the limit's fraction."""
    cut_off = isinstance(value, int) and node.types != ("integer",)
    return int(limit) if cut_off else limit


def _is_multiple(value: float, factor: float) -> bool:
    if factor <= 0:
        return False
    if isinstance(value, int) and float(factor).is_integer():
        return value % int(factor) == 0
    return is_whole(value / factor)
