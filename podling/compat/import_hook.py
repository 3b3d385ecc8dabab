"""Makes the modules that have moved importable by their old paths.

It also adds the old names to the modules of the lowest layers, which may not import this package.
"""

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
RESTORED = frozenset(
    f"podling.{module}"
    for module in (
        "aiokit.ids", "aiokit.relay.tcp", "kube", "kube.client", "kube.kinds",
        "proxy.http_core.tcp",
    )
)  # fmt: skip
"""The modules for which the hook calls `old_names.restore`. The others do that themselves."""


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


class OldNames:
    """An import finder for the modules in `RESTORED`. It leaves the search to those after it."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name not in RESTORED:
            return None
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)):
                spec.loader = _Restoring(spec, spec.loader)  # type: ignore[assignment]
                return spec
        return None


class _Restoring:
    """Stands in for the loader of a module until that is run, and then adds the old names."""

    def __init__(self, spec: ModuleSpec, loader: object) -> None:
        self._spec = spec
        self._loader = loader

    def __getattr__(self, name: str) -> object:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        from podling.compat import old_names  # Many commands need none of these modules.

        module.__loader__ = self._spec.loader = self._loader  # type: ignore[assignment]
        self._loader.exec_module(module)  # type: ignore[attr-defined]
        old_names.restore(module.__name__)


_FINDERS = MovedModules(), OldNames()


def install() -> None:
    """Install the import hook ahead of all other finders, or move it there again.

    Those would load a second copy of a module whose package has moved along with it, and a module
    in `RESTORED` without its old names.
    """
    sys.meta_path[:] = [*_FINDERS, *(each for each in sys.meta_path if each not in _FINDERS)]
