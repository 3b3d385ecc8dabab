"""Replacements for functions that the CEL library lacks or implements differently from cel-go.

Expressions never name these functions. Some are called by macro expansions; the others run in place
of single overloads.
"""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Final

from podling.kube.cel.functions import regexes
from podling.kube.cel.functions.function import Function

_MAP = "map<dyn,dyn>"
INSERT: Final = "cel.@mapInsert"
MERGED: Final = "maps.@merged"
_MILLISECONDS = "duration.@milliseconds"
_SUM = "duration.@sum"

RENAMED: Final[Mapping[str, str]] = {
    "duration_to_milliseconds": _MILLISECONDS,
    "sum_list<duration>": _SUM,
    "matches": regexes.MATCHES,
    "matches_string": regexes.MATCHES,
}
"""Maps the ID of a library overload to the function that runs instead."""

UNWRAPPING = (
    Function("unwrapOpt", ("list<optional_type<~T>>",), "list<~T>", None, member=True),
    Function("optional.unwrap", ("list<optional_type<~T>>",), "list<~T>", None),
)
"""Functions that are only declared, because each call is rewritten to a loop."""


def _with_entry(entries: dict[Any, Any], key: Any, value: Any) -> dict[Any, Any]:
    return {**entries, key: value}


def _merged(maps: list[dict[Any, Any]]) -> dict[Any, Any]:
    return {key: value for entries in maps for key, value in entries.items()}


def _milliseconds(duration: timedelta) -> int:
    """Return the whole duration in milliseconds, not just the part below one second."""
    return duration // timedelta(milliseconds=1)


def _sum(durations: list[timedelta]) -> timedelta:
    """Sum durations. An empty list gives a zero duration, a type that its items cannot reveal."""
    return sum(durations, start=timedelta())


FUNCTIONS = (
    Function(INSERT, (_MAP, "dyn", "dyn"), _MAP, _with_entry),
    Function(INSERT, (_MAP, _MAP), _MAP, lambda one, other: {**one, **other}),
    Function(MERGED, ("list<dyn>",), _MAP, _merged),
    Function(_MILLISECONDS, ("duration",), "int", _milliseconds, member=True),
    Function(_SUM, ("list<duration>",), "duration", _sum, member=True),
)
