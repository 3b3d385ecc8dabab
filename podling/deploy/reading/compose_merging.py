"""Merges compose files and extended services, by the rules of Compose. Pure.

Every function raises ValueError.
"""

import posixpath
from collections.abc import Callable, Mapping
from typing import Any, Final

from podling.deploy.reading import compose_values as values

RESET, OVERRIDE = "!reset", "!override"
_REPLACED: Final = frozenset({"command", "entrypoint", "test"})
_FREE_FORM: Final = frozenset({"environment", "labels", "args", "sysctls"})


def _build(value: Any) -> Any:
    return {"context": value} if isinstance(value, str) else value


_LONG_FORMS: Final[Mapping[str, Callable[[Any], Any]]] = {
    "build": _build,
    **dict.fromkeys(_FREE_FORM, values.assignments),
    **dict.fromkeys(("depends_on", "networks"), values.names),
    **dict.fromkeys(("env_file", "tmpfs", "dns", "dns_search"), values.several),
}


def merged(base: Any, other: Any, key: str = "", depth: int = 0) -> Any:
    """Merge the value `other` of a later compose file into the value `base` of an earlier one, and
    return the result.

    `key` is the key under which both stand, and `depth` is its level in the file: 2 for a service.
    """
    if isinstance(other, dict) and OVERRIDE in other:
        return merged(None, other[OVERRIDE], key, depth)
    if other is None:
        return base
    is_key_of_service = depth > 2
    if is_key_of_service and base is not None and key in _LONG_FORMS:
        base, other = _LONG_FORMS[key](base), _LONG_FORMS[key](other)
    if isinstance(other, dict):
        result = dict(base) if isinstance(base, dict) else {}
        for name, each in other.items():
            if isinstance(each, dict) and RESET in each:
                result.pop(name, None)
            else:
                is_variable = is_key_of_service and key in _FREE_FORM
                result[name] = merged(
                    None if is_variable else result.get(name), each, name, depth + 1
                )
        return result
    if isinstance(base, list) and isinstance(other, list) and key not in _REPLACED:
        return list({_identity(key, each): each for each in (*base, *other)}.values())
    return other


def _identity(key: str, item: Any) -> str:
    """Return what identifies an item of a list in a compose file, such as a volume's target path.

    When two lists are merged, a later item replaces an earlier one with the same result.
    """
    if key == "volumes" and isinstance(item, str):
        return posixpath.normpath(item.split(":")[:2][-1])
    if key in ("volumes", "secrets", "configs") and isinstance(item, dict):
        return posixpath.normpath(str(item.get("target", item.get("source"))))
    return str(item)


def moved(service: Any, folder: str) -> dict[str, Any]:
    """Return a service with its relative paths rebased from `folder` to the project's root."""
    result = dict(values.mapping(service))
    if "build" in result:
        build = values.mapping(_build(result["build"]))
        result["build"] = build | {"context": moved_path(build.get("context", "."), folder)}
    if result.get("env_file"):
        files = values.several(result["env_file"])
        result["env_file"] = [_moved_item(each, "path", folder) for each in files]
    if result.get("volumes"):
        result["volumes"] = [_moved_volume(it, folder) for it in values.items(result["volumes"])]
    return result


def moved_path(path: Any, folder: str) -> str:
    is_fixed = values.text(path).startswith(("/", "~")) or "://" in path
    return path if is_fixed else f"./{posixpath.normpath(posixpath.join(folder, path))}"


def _moved_item(item: Any, key: str, folder: str) -> Any:
    if isinstance(item, dict):
        return item | {key: moved_path(item.get(key), folder)}
    return moved_path(item, folder)


def _moved_volume(volume: Any, folder: str) -> Any:
    if isinstance(volume, dict):
        return _moved_item(volume, "source", folder) if volume.get("type") == "bind" else volume
    source, colon, rest = values.text(volume).partition(":")
    return f"{moved_path(source, folder)}:{rest}" if colon and source.startswith(".") else volume
