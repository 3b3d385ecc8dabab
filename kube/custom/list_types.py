"""Checks that lists with `x-kubernetes-list-type` `set` or `map` have no duplicate items or
keys.
"""

from collections.abc import Iterator
from typing import Any

import orjson

from podling.kube.custom import go_format
from podling.kube.custom.structural import Structural
from podling.kube.objects.field_errors import DUPLICATE, INVALID, FieldError


def duplicates(node: Structural, value: Any, path: str = "") -> Iterator[FieldError]:
    """Yield an error for the second occurrence of each duplicate item, at any depth of the
    value.
    """
    if not node.has_unique_lists:
        return
    if type(value) is dict:
        for name, part in value.items():
            child = node.child(name)
            if child is not None and child.has_unique_lists:
                yield from duplicates(child, part, _field(node, name, path))
    elif type(value) is list:
        if node.list_type == "set":
            yield from _repeated(value, path)
        elif node.list_type == "map":
            yield from _repeated_keys(node, value, path)
        if node.items is not None and node.items.has_unique_lists:
            for index, item in enumerate(value):
                yield from duplicates(node.items, item, f"{path}[{index}]")


def _field(node: Structural, name: str, path: str) -> str:
    if name not in node.properties:
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name


def _repeated_keys(node: Structural, items: list[Any], path: str) -> Iterator[FieldError]:
    if _have_different_texts(node, items):
        return
    keys: list[Any] = []
    for index, item in enumerate(items):
        if item is not None and type(item) is not dict:
            text = "must be an object for an array of list-type map"
            shown = go_format.value(item)
            yield FieldError(f"{path}[{index}]", INVALID, f"Invalid value: {shown}: {text}")
            return
        keys.append({key: item[key] for key in node.list_map_keys if key in item} if item else {})
    yield from _repeated(keys, path)


def _have_different_texts(node: Structural, items: list[Any]) -> bool:
    """Whether all items have distinct string values for the list's single key; a fast path."""
    if len(node.list_map_keys) != 1:
        return False
    key = node.list_map_keys[0]
    texts = {text for item in items if type(item) is dict and type(text := item.get(key)) is str}
    return len(texts) == len(items)


def _repeated(values: list[Any], path: str) -> Iterator[FieldError]:
    """Yield one error for each repeated value, at its second occurrence."""
    seen: dict[bytes, int] = {}
    for index, value in enumerate(values):
        text = orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
        seen[text] = seen.get(text, 0) + 1
        if seen[text] == 2:
            shown = go_format.value(value)
            yield FieldError(f"{path}[{index}]", DUPLICATE, f"Duplicate value: {shown}")
