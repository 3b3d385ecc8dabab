"""An index of the decoded objects of one small, cluster-scoped kind."""

from collections.abc import Callable, Iterable

from podling.kube.objects import meta
from podling.kube.objects.meta import Object


class NamedObjects:
    """An `Index` that keeps objects by name, and reports the name of each one that changes."""

    def __init__(self, changed: Callable[[str], None]) -> None:
        self.by_name: dict[str, Object] = {}
        """The objects, which are shared and must not be modified."""
        self._changed = changed

    def load(self, objects: Iterable[Object]) -> None:
        for obj in tuple(self.by_name.values()):
            self.remove(obj)
        for obj in objects:
            self.put(obj)

    def put(self, obj: Object) -> None:
        name = meta.name(obj)
        self.by_name[name] = obj
        self._changed(name)

    def remove(self, obj: Object) -> None:
        name = meta.name(obj)
        if self.by_name.pop(name, None) is not None:
            self._changed(name)
