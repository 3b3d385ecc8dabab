"""The modules that compile and run expressions, each imported when it is first used.

They need protobuf, and take a twentieth of a server's start, though most clusters never evaluate an
expression. So the modules that other packages import reach them as attributes of this one.
"""

import importlib
from types import ModuleType
from typing import TYPE_CHECKING

__all__ = [
    "bindings",
    "composition",
    "initializers",
    "library",
    "long_loops",
    "new_expressions",
    "program",
    "syntax",
    "values",
]

if TYPE_CHECKING:
    from podling.kube.cel import (
        bindings,
        composition,
        initializers,
        library,
        long_loops,
        new_expressions,
        program,
        syntax,
        values,
    )
else:

    def __getattr__(name: str) -> ModuleType:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module = globals()[name] = importlib.import_module(f"{__package__}.{name}")
        return module
