"""Computes the `additionalPrinterColumns` that `kubectl get` shows for custom resources."""

from collections.abc import Callable, Mapping
from typing import Any

from podling.kube.custom import go_format
from podling.kube.custom.json_path import JsonPath, JsonPathError
from podling.kube.objects.meta import Object

Age = Callable[[str], str]
"""Formats the time since a timestamp as `kubectl get` does. Raises ValueError for a bad
timestamp.
"""


class Column:
    """One printer column of a custom resource, shown after the name column."""

    def __init__(self, column: Mapping[str, Any]) -> None:
        self._type: str = column.get("type", "string")
        path = column["jsonPath"]
        try:
            self._path: JsonPath | None = JsonPath(path)
        except JsonPathError:
            self._path = None  # upstream accepts such a definition, and leaves the cells empty
        self.definition: Object = {
            "name": column["name"],
            "type": self._type,
            "format": column.get("format", ""),
            "description": column.get("description")
            or f"Custom resource definition column (in JSONPath format): {path}",
            "priority": column.get("priority", 0),
        }
        """The entry of a Table's `columnDefinitions`."""

    def cell(self, obj: Object, age: Age) -> Any:
        """Return this column's value for an object, or None if it has none."""
        if self._path is None:
            return None
        try:
            found = self._path.find(obj)
        except JsonPathError:
            return None
        return _cell(self._type, found[0], age) if found else None


def columns_of(version: Mapping[str, Any]) -> list[Column]:
    """Return the printer columns of a CRD version; the default is a single Age column."""
    age = {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}
    return [Column(one) for one in version.get("additionalPrinterColumns") or [age]]


def _cell(kind: str, value: Any, age: Age) -> Any:
    match kind, value:
        case "string", _:
            return text_of(value)
        case "integer", int() | float() if not isinstance(value, bool):
            return int(value)
        case "number", int() | float() if not isinstance(value, bool):
            return value
        case "boolean", bool():
            return value
        case "date", str():
            try:
                return age(value)
            except ValueError:
                return "<invalid>"
    return None


def text_of(value: Any) -> str:
    """Format a value as kubectl's JSONPath does: strings unquoted, lists and objects as JSON."""
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | float):
        return go_format.number(value)
    if value is None:
        return "<no value>"
    return go_format.value(value)
