"""Finds the code that a mutant replaces. Unlike `mutants`, this can be imported without mutmut."""

import inspect
from collections.abc import Iterator
from types import CodeType


def outer_functions(code: CodeType) -> Iterator[CodeType]:
    """The functions and methods of a module, in the order of their definitions."""
    for inner in code.co_consts:
        if isinstance(inner, CodeType) and inner.co_name.startswith("<generic parameters of "):
            yield from outer_functions(inner)
        elif isinstance(inner, CodeType) and not inner.co_name.startswith("<"):
            yield from [inner] if inner.co_flags & inspect.CO_NEWLOCALS else outer_functions(inner)
