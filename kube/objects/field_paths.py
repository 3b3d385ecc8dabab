"""Field paths of the downward API: `metadata.name`, `metadata.labels['app']`, `status.podIP`.

Source: the Kubernetes page "Downward API".
"""

import json
from collections.abc import Mapping
from typing import Any


class FieldPathError(ValueError):
    """The downward API field path is not supported."""


def split(path: str) -> tuple[str, str | None]:
    """Split `metadata.labels['app']` into (path, subscript). The subscript is None if there is
    none.
    """
    bracket = path.find("['", 1, -2)
    if bracket < 0 or not path.endswith("']"):
        return path, None
    return path[:bracket], path[bracket + 2 : -2]


def value(obj: Mapping[str, Any], path: str) -> str:
    """Return a field as the string that a container sees. A map gives sorted `key="value"` lines.

    An absent field gives an empty string. Raises FieldPathError if the path ends at another object
    or a list, or passes through a value that is not an object.
    """
    plain, subscript = split(path)
    found: Any = obj
    for step in plain.split("."):
        if not isinstance(found, Mapping):
            raise FieldPathError(f"unsupported fieldPath: {path}")
        found = found.get(step, {} if step in ("labels", "annotations", "status") else None)
        if found is None:
            return ""
    if subscript is not None:
        if not isinstance(found, Mapping):
            raise FieldPathError(f"fieldPath {plain!r} does not support subscript")
        return str(found.get(subscript, ""))
    if isinstance(found, Mapping) and plain in ("metadata.labels", "metadata.annotations"):
        return "\n".join(
            f"{key}={json.dumps(found[key], ensure_ascii=False)}" for key in sorted(found)
        )
    if isinstance(found, bool):
        return "true" if found else "false"
    if isinstance(found, str | int):
        return str(found)
    raise FieldPathError(f"unsupported fieldPath: {path}")
