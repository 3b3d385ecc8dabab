"""CEL operators for lists of type set and map, whose order has no meaning.

Expressions never name these functions: `==`, `!=` and `+` are rewritten to them where the schema
declares such a list. `keys` are the list's map keys, and are empty for a set.
"""

from typing import Any, Final

from podling.kube.cel.correlation import item_key
from podling.kube.cel.functions.function import Function

EQUAL: Final = "lists.@equal"
DIFFERENT: Final = "lists.@different"
MERGE: Final = "lists.@merge"
SEPARATOR: Final = "\n"


def _equal(one: Any, other: Any, keys: str) -> bool:
    if not isinstance(one, list) or not isinstance(other, list):
        return bool(one == other)
    return len(one) == len(other) and _by_key(one, keys) == _by_key(other, keys)


def _merge(one: list[Any], other: list[Any], keys: str) -> list[Any]:
    """Merge two lists: an item of `other` replaces the one with the same key in place, or is
    appended.
    """
    return list((_by_key(one, keys) | _by_key(other, keys)).values())


def _by_key(items: list[Any], keys: str) -> dict[Any, Any]:
    names = keys.split(SEPARATOR) if keys else []
    return {item_key(item, names): item for item in items}


FUNCTIONS = (
    Function(EQUAL, ("dyn", "dyn", "string"), "bool", _equal),
    Function(DIFFERENT, ("dyn", "dyn", "string"), "bool", lambda *a: not _equal(*a)),
    Function(MERGE, ("list<dyn>", "list<dyn>", "string"), "list<dyn>", _merge),
)
