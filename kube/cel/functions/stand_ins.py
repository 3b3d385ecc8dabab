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
SUBSTRING: Final = "strings.@substring"

RENAMED: Final[Mapping[str, str]] = {
    "duration_to_milliseconds": _MILLISECONDS,
    "sum_list<duration>": _SUM,
    "string_substring_int_int": SUBSTRING,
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


def _merged(maps: list[Any]) -> dict[Any, Any]:
    if not all(isinstance(entries, dict) for entries in maps):
        raise ValueError("no such overload")
    return {key: value for entries in maps for key, value in entries.items()}


def _milliseconds(duration: timedelta) -> int:
    """Return the whole duration in milliseconds, not just the part below one second."""
    return duration // timedelta(milliseconds=1)


def _sum(durations: list[timedelta]) -> timedelta:
    """Sum durations. An empty list gives a zero duration, a type that its items cannot reveal."""
    return sum(durations, start=timedelta())


def _substring(text: str, start: int, end: int) -> bytearray:
    """Return a part of a string, which the library refuses if it reaches the string's end.

    It is returned as bytes, because the library would cut a string at a NUL character.
    """
    if start > end:
        raise ValueError(f"invalid substring range. start: {start}, end: {end}")
    for index in (start, end):
        if not 0 <= index <= len(text):
            raise ValueError(f"index out of range: {index}")
    return bytearray(text[start:end].encode())


FUNCTIONS = (
    Function(SUBSTRING, ("string", "int", "int"), "bytes", _substring, member=True),
    Function(INSERT, (_MAP, "dyn", "dyn"), _MAP, _with_entry),
    Function(INSERT, (_MAP, _MAP), _MAP, lambda one, other: {**one, **other}),
    Function(MERGED, ("list<dyn>",), _MAP, _merged),
    Function(_MILLISECONDS, ("duration",), "int", _milliseconds, member=True),
    Function(_SUM, ("list<duration>",), "duration", _sum, member=True),
)
