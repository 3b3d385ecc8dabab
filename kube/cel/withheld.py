"""The CEL functions that new expressions may not call, because an earlier version lacks them."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

TWO_VARIABLES = "@two-variables"
"""Stands for the comprehensions with two variables, which are macros."""

_NAMES: ContextVar[tuple[str, ...]] = ContextVar("withheld_functions", default=())


@contextmanager
def functions(names: tuple[str, ...]) -> Iterator[None]:
    """Withhold functions from the validations in this block. A final dot makes a name a prefix."""
    token = _NAMES.set(names)
    try:
        yield
    finally:
        _NAMES.reset(token)


def includes(function: str) -> bool:
    names = _NAMES.get()
    return function in names or function[: function.find(".") + 1] in names
