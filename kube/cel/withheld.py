"""The CEL functions that new expressions may not call, because an earlier version lacks them."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

TWO_VARIABLES = "@two-variables"
"""Stands for the comprehensions with two variables, which are macros."""
RESERVED_FIELDS = "@reserved-fields"
"""Stands for selecting a field by a reserved word, as in `self.namespace`."""
CHEAP_EQUALITY = "@cheap-equality"
"""Stands for the fixed cost of comparing quantities, URLs and addresses."""
INT_OR_STRING_LENGTH = "@int-or-string-length"
"""Stands for the effect of `maxLength` on the cost of an int-or-string."""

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
