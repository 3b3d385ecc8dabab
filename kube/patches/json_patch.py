"""JSON Patch (RFC 6902): add, remove, replace, move, copy and test, applied in order, atomically.

    [{"op": "test", "path": "/metadata/labels/app~1v", "value": "1"},
     {"op": "add", "path": "/spec/containers/-", "value": {"name": "c"}}]

Paths are JSON Pointers (RFC 6901): `~1` stands for a slash, `~0` for a tilde, and `-` for the
position after a list's last item.

Kubernetes accepts more than the RFC allows, and clients rely on that. A missing field reads as
null, so it can be replaced and tested; a missing `value` is null; and a negative index counts from
the end. Source: gopkg.in/evanphx/json-patch.v4.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import orjson

from podling.kube.encoding import strict_json
from podling.kube.objects.meta import Object

MAX_OPERATIONS = 10_000
"""Most operations allowed in one patch, as in kube-apiserver."""
MAX_COPIED_BYTES = 3 * 1024 * 1024
"""Most bytes that all `copy` operations of a patch may copy; a few could otherwise exhaust
memory.
"""
_MAX_DEPTH = 128
_INDEX = re.compile(r"[+-]?[0-9]{1,9}")


class JsonPatchError(ValueError):
    """The patch is malformed, or does not fit the document."""


class JsonPatchTestFailed(JsonPatchError):
    """A `test` operation found a different value."""


def apply(doc: Mapping[str, Any], patch: Any) -> Object:
    """Return the patched document. The original is not modified, and shares unchanged parts with
    it.

    Raises JsonPatchError, whose message names the operation.
    """
    if not isinstance(patch, list):
        raise JsonPatchError("a JSON patch must be a list of operations")
    if len(patch) > MAX_OPERATIONS:
        raise JsonPatchError(
            f"the allowed maximum operations in a JSON patch is {MAX_OPERATIONS}, got {len(patch)}"
        )
    result: Any = dict(doc)
    copied = 0
    for index, operation in enumerate(patch):
        try:
            result, size = _step(result, operation)
        except JsonPatchError as error:
            raise type(error)(f"operation {index}: {error}") from None
        except RecursionError:
            raise JsonPatchError(f"operation {index}: nested too deeply") from None
        copied += size
        if copied > MAX_COPIED_BYTES:
            raise JsonPatchError(f"operation {index}: copies more than {MAX_COPIED_BYTES} bytes")
    if not isinstance(result, dict):
        raise JsonPatchError("the patch must leave a JSON object")
    return result


def _step(doc: Any, operation: Any) -> tuple[Any, int]:
    """Carry out one operation; returns the document and how many bytes were copied."""
    if not isinstance(operation, dict):
        raise JsonPatchError("must be an object")
    path, value = _pointer(operation, "path"), operation.get("value")
    match operation.get("op"):
        case "add":
            return _add(doc, path, value), 0
        case "remove":
            return _remove(doc, path), 0
        case "replace":
            _get(doc, path)
            return (_edit(doc, path, lambda at, key: _put(at, key, value)) if path else value), 0
        case "move":
            source = _pointer(operation, "from")
            if path[: len(source)] == source and len(path) > len(source):
                raise JsonPatchError(f"cannot move {_show(source)} into itself")
            value = _get(doc, source)
            return _add(_remove(doc, source) if source else doc, path, value), 0
        case "copy":
            value = _get(doc, _pointer(operation, "from"))
            return _add(doc, path, value), _size(value)
        case "test":
            _test(doc, path, value)
            return doc, 0
    raise JsonPatchError(f"unknown op {operation.get('op')!r}")


def _pointer(operation: Mapping[str, Any], name: str) -> list[str]:
    """The decoded steps of a JSON Pointer; none for the whole document."""
    text = operation.get(name)
    if not isinstance(text, str):
        raise JsonPatchError(f"{name!r} is missing or not a string")
    # Kubernetes ignores whatever precedes the first slash, so `spec/a` means `/a`.
    if text and "/" not in text:
        raise JsonPatchError(f"{name!r} must be empty or begin with a slash: {text!r}")
    steps = text.split("/")[1:]
    if len(steps) > _MAX_DEPTH:
        raise JsonPatchError(f"{name!r} has more than {_MAX_DEPTH} steps")
    return [step.replace("~1", "/").replace("~0", "~") for step in steps]


def _get(doc: Any, path: Sequence[str]) -> Any:
    """Return the value at `path`, or None if only its last step, an object field, is missing."""
    for number, step in enumerate(path, 1):
        if number == len(path) and isinstance(doc, dict):
            return doc.get(step)
        doc = doc[_key(doc, step, path)]
    return doc


def _key(at: Any, step: str, path: Sequence[str]) -> Any:
    """Return the existing key or index that `step` names in the container `at`."""
    if isinstance(at, dict) and step in at:
        return step
    if isinstance(at, list) and step != "-":
        index = _index(step, len(at))
        if 0 <= index < len(at):
            return index
    raise JsonPatchError(f"there is nothing at {_show(path)}")


def _index(step: str, places: int) -> int:
    """Parse a list index; a negative one counts back from `places`. The result may be out of
    range.
    """
    if not _INDEX.fullmatch(step):
        raise JsonPatchError(f"{step!r} is not a list index")
    index = int(step)
    return index + places if index < 0 else index


def _edit(at: Any, path: Sequence[str], change: Callable[[Any, str], Any]) -> Any:
    """Return a copy of `at` with `change` applied to the container of the path's last step."""
    if len(path) == 1:
        return change(at, path[0])
    key = _key(at, path[0], path)
    copy = at.copy()
    copy[key] = _edit(at[key], path[1:], change)
    return copy


def _add(doc: Any, path: Sequence[str], value: Any) -> Any:
    if not path:
        return value

    def change(at: Any, step: str) -> Any:
        if isinstance(at, dict):
            return {**at, step: value}
        if not isinstance(at, list):
            raise JsonPatchError(f"{_show(path[:-1])} is neither an object nor a list")
        index = len(at) if step == "-" else _index(step, len(at) + 1)
        if not 0 <= index <= len(at):
            raise JsonPatchError(f"{_show(path)} is beyond the end of the list")
        return [*at[:index], value, *at[index:]]

    return _edit(doc, path, change)


def _put(at: Any, step: str, value: Any) -> Any:
    copy = at.copy()
    copy[step if isinstance(at, dict) else _key(at, step, [step])] = value
    return copy


def _remove(doc: Any, path: Sequence[str]) -> Any:
    if not path:
        raise JsonPatchError("the whole document cannot be removed")

    def change(at: Any, step: str) -> Any:
        copy = at.copy() if isinstance(at, dict | list) else at
        del copy[_key(at, step, path)]
        return copy

    return _edit(doc, path, change)


def _test(doc: Any, path: Sequence[str], expected: Any) -> None:
    found = _get(doc, path)
    if not strict_json.equal(found, expected):
        raise JsonPatchTestFailed(f"testing {_show(path)} failed: the value is different")


def _size(value: Any) -> int:
    try:
        return len(orjson.dumps(value))
    except orjson.JSONEncodeError:
        raise JsonPatchError("the value to copy is nested too deeply") from None


def _show(path: Sequence[str]) -> str:
    return '"/' + "/".join(step.replace("~", "~0").replace("/", "~1") for step in path) + '"'
