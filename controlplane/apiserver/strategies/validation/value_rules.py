"""More building blocks for `rules`: those that pass single values to a check.

value("port", port_number)
values("topologyKeys", text(names.qualified_name_errors))
unique("webhooks", "name")
"""

from collections.abc import Callable, Collection
from typing import Any

import orjson

from podling.controlplane.apiserver.strategies.validation.rules import Rule, join, value_at
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

#: (value, its path) -> what is wrong with it.
Check = Callable[[Any, str], list[FieldError]]


def value(field: str, *checks: Check) -> Rule:
    """A value, if it is there. An empty text is as good as none."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        found = value_at(obj, field)
        if found is None or found == "":
            return []
        return [error for check in checks for error in check(found, join(path, field))]

    return rule


def pointer(field: str, *checks: Check) -> Rule:
    """A value, if it is there: in a field that is a pointer in Go, an empty text is one, too."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        found = value_at(obj, field)
        if found is None:
            return []
        return [error for check in checks for error in check(found, join(path, field))]

    return rule


def values(field: str, *checks: Check) -> Rule:
    """Every value of a list."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        return [
            error
            for index, found in enumerate(value_at(obj, field) or ())
            for check in checks
            for error in check(found, f"{join(path, field)}[{index}]")
        ]

    return rule


def unique(field: str, key: str = "", *, at_key: bool = True) -> Rule:
    """A list without duplicates, of values or of objects with a `key`.

    `at_key`: the path of a duplicate ends with the key.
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
    """One of the checks of `kube.objects.names`."""
    return lambda found, path: [
        FieldError.invalid(path, found, error) for error in name_errors(found)
    ]


def not_empty(detail: str = "") -> Check:
    """For a `pointer`, which may be absent."""
    return lambda found, path: [] if found else [FieldError.required(path, detail)]


def choice(*choices: str) -> Check:
    """One of these."""
    return lambda found, path: (
        [] if found in choices else [FieldError.not_supported(path, found, choices)]
    )


def between(least: int, most: int, detail: str) -> Check:
    """A number from `least` to `most`."""
    return lambda found, path: (
        [] if least <= found <= most else [FieldError.invalid(path, found, detail)]
    )


def longest(limit: int) -> Check:
    """A text of at most `limit` bytes."""
    return lambda found, path: (
        [FieldError.too_long(path, limit)] if len(found.encode()) > limit else []
    )


def at_most(limit: int) -> Check:
    """A list or map of at most `limit` items."""

    def check(found: Collection[Any], path: str) -> list[FieldError]:
        return [FieldError.too_many(path, len(found), limit)] if len(found) > limit else []

    return check
