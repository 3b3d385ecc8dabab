"""Makes the modules that have moved importable by their old paths."""

import importlib
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType

from podling.compat.moved_modules import current_path

CHANGED = frozenset(
    f"podling.kube.{module}"
    for module in (
        "event_series", "field_selectors", "generated_names", "http_transport", "informer",
        "reflector",
    )
)  # fmt: skip
"""Old module paths at which `podling.compat.flat_kube` overrides some of the current names."""


class MovedModules:
    """An import finder and loader (see `importlib.abc`) for the old paths of moved modules."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return ModuleSpec(name, self) if current_path(name) != name else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Use an ordinary, empty module."""

    def get_code(self, name: str) -> CodeType:
        """Serve `python -m`, which a process that still runs an earlier release may call."""
        source = f"import runpy; runpy.run_module({current_path(name)!r}, run_name='__main__')"
        return compile(source, name, "exec")

    def exec_module(self, module: ModuleType) -> None:
        current = importlib.import_module(current_path(module.__name__))
        if module.__name__ not in CHANGED:
            # The very same module, so that patching it by one path affects the other.
            sys.modules[module.__name__] = current
            return
        names = {name: value for name, value in vars(current).items() if not name.startswith("__")}
        overrides = importlib.import_module("podling.compat.flat_kube").OVERRIDES
        vars(module).update(names, **overrides[module.__name__])


def install() -> None:
    """Install the import hook ahead of Python's own finders.

    Those would load a second copy of a module whose package has moved along with it.
    """
    sys.meta_path.insert(0, MovedModules())
