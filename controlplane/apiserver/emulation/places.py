"""Finds the parts of a built-in object that have certain types. Pure."""

from collections.abc import Collection, Iterator
from functools import cache
from typing import Any

from podling.kube import schema_table
from podling.kube.objects.meta import Object

_PACKAGES = {
    "apiextensions": "io.k8s.apiextensions-apiserver.pkg.apis.",
    "meta": "io.k8s.apimachinery.pkg.apis.",
}


def type_name(short: str, package: str = "core.v1") -> str:
    """Return the full name of a type such as `batch.v1.JobSpec`, or of `PodSpec` in `package`."""
    name = short if "." in short else f"{package}.{short}"
    return _PACKAGES.get(name.partition(".")[0], "io.k8s.api.") + name


@cache
def _users() -> dict[str, list[tuple[str, str, bool]]]:
    """Return by type the fields that hold it: their own type and name, and if they are maps."""
    users: dict[str, list[tuple[str, str, bool]]] = {}
    for name, schema in schema_table.openapi_types().items():
        for field, one in schema.get("properties", {}).items():
            inner = one.get("items") or one.get("additionalProperties") or one
            if "$ref" in inner:
                is_map = "additionalProperties" in one
                users.setdefault(inner["$ref"], []).append((name, field, is_map))
    return users


class Places:
    """Walks objects, descending only into the fields that can lead to one of the wanted types."""

    def __init__(self, wanted: Collection[str]) -> None:
        self._wanted = wanted
        self._ways: dict[str, list[tuple[str, str, bool]]] = {name: [] for name in wanted}
        waiting = list(wanted)
        for inner_name in waiting:
            for name, field, is_map in _users().get(inner_name, ()):
                if name not in self._ways:
                    waiting.append(name)
                self._ways.setdefault(name, []).append((field, inner_name, is_map))

    def occur_in(self, root: str) -> bool:
        return root in self._ways

    def of(self, root: str, obj: Any, prefix: str = "") -> Iterator[tuple[str, Object, str]]:
        """Yield the type, the value and the path, with a final dot, of each wanted part.

        The object need not be valid, and the caller may change each part that it is given.
        """
        if type(obj) is not dict:
            return
        if root in self._wanted:
            yield root, obj, prefix
        for field, inner, is_map in self._ways.get(root, ()):
            value = obj.get(field)
            if type(value) is list or (is_map and type(value) is dict):
                for key, item in value.items() if type(value) is dict else enumerate(value):
                    yield from self.of(inner, item, f"{prefix}{field}[{key}].")
            elif value is not None:
                yield from self.of(inner, value, f"{prefix}{field}.")
