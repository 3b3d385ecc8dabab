"""More building blocks for `rules`: those that apply checks to single values.

value("port", port_number)
values("topologyKeys", text(names.qualified_name_errors))
unique("webhooks", "name")
"""

from collections.abc import Callable, Collection
from typing import Any

import orjson

from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    join,
    required,
    value_at,
)
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

#: A validation rule: (value, its field path) -> field errors.
Check = Callable[[Any, str], list[FieldError]]


def value(field: str, *checks: Check) -> Rule:
    """Return a rule that checks a field's value if it is present, even if it is empty."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        found = value_at(obj, field)
        if found is None:
            return []
        return [error for check in checks for error in check(found, join(path, field))]

    return rule


def required_value(field: str, *checks: Check, detail: str = "") -> Rule:
    """Return a rule that a field is present and not empty, and passes the checks."""
    is_there, is_right = required(field, detail), value(field, *checks)
    return lambda obj, path: is_there(obj, path) or is_right(obj, path)


def unless_empty(field: str, *checks: Check) -> Rule:
    """Like `value`, for the few fields in which an empty string has a meaning."""
    is_right = value(field, *checks)
    return lambda obj, path: is_right(obj, path) if value_at(obj, field) else []


def values(field: str, *checks: Check) -> Rule:
    """Return a rule that checks every value in a list field."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        return [
            error
            for index, found in enumerate(value_at(obj, field) or ())
            for check in checks
            for error in check(found, f"{join(path, field)}[{index}]")
        ]

    return rule


def unique(field: str, key: str = "", *, at_key: bool = True) -> Rule:
    """Return a rule that a list has no duplicate values, or no objects with the same `key`.

    With `at_key`, the error path of a duplicate ends with the key.
    """

    def rule(obj: Object, path: str) -> list[FieldError]:
        errors: list[FieldError] = []
        seen: set[bytes] = set()
        for index, item in enumerate(value_at(obj, field) or ()):
            found = value_at(item, key) if key else item
            where = f"{join(path, field)}[{index}]"
            encoded = orjson.dumps(found, option=orjson.OPT_SORT_KEYS)
            if encoded in seen:
                errors.append(
                    FieldError.duplicate(join(where, key) if key and at_key else where, found)
                )
            seen.add(encoded)
        return errors

    return rule


def text(name_errors: Callable[[str], list[str]]) -> Check:
    """Wrap a name check from `kube.objects.names` as a value check."""
    return lambda found, path: [
        FieldError.invalid(path, found, error) for error in name_errors(found)
    ]


def not_empty(detail: str = "") -> Check:
    """Return a check that a value is not empty."""
    return lambda found, path: [] if found else [FieldError.required(path, detail)]


def choice(*choices: str) -> Check:
    """Return a check that a value is one of the choices."""
    return lambda found, path: (
        [] if found in choices else [FieldError.not_supported(path, found, choices)]
    )


def between(least: int, most: int, detail: str) -> Check:
    """Return a check that a number is between `least` and `most`, inclusive."""
    return lambda found, path: (
        [] if least <= found <= most else [FieldError.invalid(path, found, detail)]
    )


def longest(limit: int) -> Check:
    """Return a check that a string has at most `limit` bytes."""
    return lambda found, path: (
        [FieldError.too_long(path, limit)] if len(found.encode()) > limit else []
    )


def at_most(limit: int) -> Check:
    """Return a check that a list or map has at most `limit` items."""

    def check(found: Collection[Any], path: str) -> list[FieldError]:
        return [FieldError.too_many(path, len(found), limit)] if len(found) > limit else []

    return check
