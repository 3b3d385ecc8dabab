"""Correlates the parts of an updated object with the same parts of its old version."""

from collections.abc import Hashable, Sequence
from typing import Any

from podling.kube.cel.declarations import Declared


def items_by_key(items: Any, keys: Sequence[str] | None) -> dict[Hashable, Any]:
    """Return a list's items by their map keys; empty if there are no map keys or this is not a
    list.
    """
    if not keys or not isinstance(items, list):
        return {}
    return {item_key(item, keys): item for item in items}


def item_key(item: Any, keys: Sequence[str]) -> Hashable:
    """Return the key that identifies an item in its list: its map keys, or the whole item in a
    set.
    """
    if keys and isinstance(item, dict):
        return tuple(_hashable(item.get(key)) for key in keys)
    return _hashable(item)


def _hashable(value: Any) -> Hashable:
    return repr(value) if isinstance(value, dict | list) else (isinstance(value, bool), value)


def ordered_like(old: Any, new: Any, declared: Declared | None) -> Any:
    """Return `old` with its unordered lists in the order of `new`, so that equal data compares
    equal.

    The order of a list of type set or map has no meaning, and a client may change it.
    """
    if declared is None or type(old) is not type(new):
        return old
    if isinstance(old, dict):
        return {
            name: ordered_like(item, new.get(name), _of(declared, name))
            for name, item in old.items()
        }
    if not isinstance(old, list) or declared.kind != "list":
        return old
    if declared.keys is None:
        pairs = zip(old, new, strict=False)
        ordered = [ordered_like(item, beside, declared.element) for item, beside in pairs]
        return ordered + old[len(new) :]
    return _unordered_like(old, new, declared, declared.keys)


def _unordered_like(
    old: list[Any], new: list[Any], declared: Declared, keys: Sequence[str]
) -> list[Any]:
    ranks = {item_key(item, keys): rank for rank, item in enumerate(new)}
    ordered = sorted(old, key=lambda item: ranks.get(item_key(item, keys), len(new)))
    if not keys:
        return ordered
    beside = items_by_key(new, keys)
    return [
        ordered_like(item, beside.get(item_key(item, keys)), declared.element) for item in ordered
    ]


def _of(declared: Declared, name: str) -> Declared | None:
    field = declared.fields.get(name)
    return field.declared if field else declared.element
