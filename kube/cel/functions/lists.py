"""Kubernetes' CEL list library: `self.ports.map(p, p.number).isSorted()`."""

from collections.abc import Callable
from itertools import pairwise
from typing import Any

from podling.kube.cel.functions.function import Function, method

_SUMMABLE = ("int", "uint", "double", "duration")
_COMPARABLE = (*_SUMMABLE, "bool", "timestamp", "string", "bytes")
_INT64_MAX = 2**63 - 1


def _is_sorted(items: list[Any]) -> bool:
    return all(one <= next_ for one, next_ in pairwise(items))


def _sum(items: list[Any]) -> Any:
    """Return the sum of the items. An empty list sums to the integer 0, whatever its item type."""
    total = sum(items[1:], start=items[0]) if items else 0
    if isinstance(total, int) and abs(total) > _INT64_MAX:
        raise ValueError("integer overflow")
    return total


def _best(name: str, choose: Callable[[list[Any]], Any]) -> Callable[[list[Any]], Any]:
    def best(items: list[Any]) -> Any:
        if not items:
            raise ValueError(f"{name} called on empty list")
        return choose(items)

    return best


def _equal(one: Any, other: Any) -> bool:
    """Compare two values as CEL does: unlike in Python, True does not equal 1."""
    return isinstance(one, bool) == isinstance(other, bool) and bool(one == other)


def _index_of(items: list[Any], item: Any) -> int:
    return next((index for index, found in enumerate(items) if _equal(found, item)), -1)


def _last_index_of(items: list[Any], item: Any) -> int:
    backwards = _index_of(items[::-1], item)
    return backwards if backwards < 0 else len(items) - 1 - backwards


def _includes(target: Any, item: Any) -> bool:
    if isinstance(target, list):
        return _index_of(target, item) >= 0
    return _equal(target, item)


FUNCTIONS: tuple[Function, ...] = (
    *(method(f"list<{of}>", "isSorted", (), "bool", _is_sorted) for of in _COMPARABLE),
    *(method(f"list<{of}>", "min", (), of, _best("min", min)) for of in _COMPARABLE),
    *(method(f"list<{of}>", "max", (), of, _best("max", max)) for of in _COMPARABLE),
    *(method(f"list<{of}>", "sum", (), of, _sum) for of in _SUMMABLE),
    method("list<dyn>", "indexOf", ("dyn",), "int", _index_of),
    method("list<dyn>", "lastIndexOf", ("dyn",), "int", _last_index_of),
    method("dyn", "includes", ("dyn",), "bool", _includes),
)
