"""Helpers for defaulting, with Go's notion of an unset field.

To kube-apiserver, an explicit `null` is unset, and so is the zero value of a field that is not a
pointer. Use `fill` for pointers and `fill_zero` for plain values.
"""

from collections.abc import Sequence
from typing import Any

from podling.kube.objects.meta import Object


def fill(obj: Object, field: str, value: Any) -> None:
    """Set a field that is absent or null."""
    if obj.get(field) is None:
        obj[field] = value


def fill_zero(obj: Object, field: str, value: Any) -> None:
    """Set a field that is absent, null or zero: "", 0, false or empty."""
    if not obj.get(field):
        obj[field] = value


def section(obj: Object, field: str) -> Object:
    """Return the object in a field, creating an empty one if the field is absent or null."""
    if obj.get(field) is None:
        obj[field] = {}
    found: Object = obj[field]
    return found


def items(obj: Object, field: str) -> Sequence[Object]:
    """The objects of a list field, none if it is absent or null."""
    return obj.get(field) or ()
