"""Building blocks with which a kind declares its validation as data.

    RULES = (
        not_negative("replicas", "minReadySeconds"),
        one_of("podManagementPolicy", "OrderedReady", "Parallel"),
        each("hostAliases", required("ip")),
    )
    check(RULES, obj["spec"], "spec")

A rule is a function that takes an object and its path, and returns errors. Fields are dotted paths
below that object. An absent field is an error only for `required` and `one_of`. Any function with
the same signature can stand among the rules.

`schema.check` has removed every empty value that means "unset" in Go. An optional field that still
holds `""`, `false`, `0` or `{}` is a pointer there, so only None counts as absent.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

#: A validation rule: (object, its field path) -> field errors.
Rule = Callable[[Object, str], list[FieldError]]


def check(rules: Iterable[Rule], obj: Object | None, path: str) -> list[FieldError]:
    """Apply the rules to an object, and return their errors. None counts as an empty object."""
    return [error for rule in rules for error in rule(obj or {}, path)]


def recent(errors: Iterable[FieldError]) -> list[FieldError]:
    """Mark the errors of a rule that earlier releases lacked, in a part that controllers copy.

    Controllers are exempt from these, so that a stored template still gets its pods.
    """
    return [replace(error, is_recent=True) for error in errors]


def value_at(obj: Object | None, field: str) -> Any:
    """The value of a dotted path; None if any part of it is absent."""
    if "." not in field:
        return obj.get(field) if obj else None
    found: Any = obj
    for name in field.split("."):
        found = (found or {}).get(name)
    return found


def join(path: str, field: str) -> str:
    """The path of a field of the object at `path`, which is empty for the whole object."""
    return f"{path}.{field}" if path else field


def not_negative(*fields: str) -> Rule:
    """Return a rule that the numbers in these fields are at least 0."""
    return at_least(0, *fields)


def at_least(least: int, *fields: str) -> Rule:
    text = f"must be greater than or equal to {least}"

    def rule(obj: Object, path: str) -> list[FieldError]:
        values = [(field, value_at(obj, field)) for field in fields]
        return [
            FieldError.invalid(join(path, field), value, text)
            for field, value in values
            if value is not None and value < least
        ]

    return rule


def required(field: str, detail: str = "") -> Rule:
    """Return a rule that a field is present and not empty."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        empty = value_at(obj, field) in (None, "", [], {})
        return [FieldError.required(join(path, field), detail)] if empty else []

    return rule


def forbidden(detail: str, *fields: str) -> Rule:
    """Return a rule that these fields are absent."""
    return lambda obj, path: [
        FieldError.forbidden(join(path, field), detail)
        for field in fields
        if value_at(obj, field) is not None
    ]


def one_of(field: str, *choices: str) -> Rule:
    """Return a rule that a field is present and holds one of the choices."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        if not value_at(obj, field):
            return [FieldError.required(join(path, field))]
        return maybe_one_of(field, *choices)(obj, path)

    return rule


def maybe_one_of(field: str, *choices: str) -> Rule:
    """Return a rule that a field, if present, holds one of the choices."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        value = value_at(obj, field)
        if value is None or value in choices:
            return []
        return [FieldError.not_supported(join(path, field), value, choices)]

    return rule


def matches(field: str, check_text: Callable[[str], list[str]]) -> Rule:
    """Return a rule that a field, if present, passes a check from `kube.objects.names`."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        value = value_at(obj, field)
        texts = [] if value is None else check_text(value)
        return [FieldError.invalid(join(path, field), value, text) for text in texts]

    return rule


def count_or_percent(*fields: str) -> Rule:
    """Return a rule that these IntOrString fields hold a pod count, or a percentage up to 100."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        errors = []
        for field in fields:
            value, where = value_at(obj, field), join(path, field)
            if value is None:
                continue
            errors += values_validation.count_or_percent(value, where)
            if (values_validation.percent(value) or 0) > 100:
                errors.append(FieldError.invalid(where, value, "must not be greater than 100%"))
        return errors

    return rule


def selector(field: str) -> Rule:
    """Return a rule that a field holds a valid meta/v1 LabelSelector."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        return values_validation.label_selector(value_at(obj, field) or {}, join(path, field))

    return rule


def not_above(limit: str, *fields: str, called: str = "") -> Rule:
    """Return a rule that these counts do not exceed the field `limit`, named `called` in errors."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        most = value_at(obj, limit) or 0
        text = f"cannot be greater than {called or join(path, limit)}"
        values = [(field, value_at(obj, field) or 0) for field in fields]
        return [
            FieldError.invalid(join(path, field), value, text)
            for field, value in values
            if value > most
        ]

    return rule


def under(field: str, *rules: Rule) -> Rule:
    """Return a rule that applies the given rules to the object in a field, if it is present."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        value = value_at(obj, field)
        return [] if value is None else check(rules, value, join(path, field))

    return rule


def each(field: str, *rules: Rule) -> Rule:
    """Return a rule that applies the given rules to every object in a list field."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        return [
            error
            for index, item in enumerate(value_at(obj, field) or ())
            for error in check(rules, item, f"{join(path, field)}[{index}]")
        ]

    return rule


def immutable(new: Object, old: Object, fields: Iterable[str], path: str = "") -> list[FieldError]:
    """Return an error for each of the fields that differs between `old` and `new`."""
    return [
        FieldError.invalid(join(path, field), value_at(new, field), IMMUTABLE)
        for field in fields
        if not same(value_at(new, field), value_at(old, field))
    ]


def same(one: Any, other: Any) -> bool:
    """Return whether two values are equal, counting null and an empty list as absent."""
    return bool(one == other or _without_nulls(one) == _without_nulls(other))


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        kept = {name: _without_nulls(each) for name, each in value.items()}
        return {name: each for name, each in kept.items() if each is not None}
    if isinstance(value, list):
        return [_without_nulls(each) for each in value] or None
    return value
