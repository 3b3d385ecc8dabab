"""The values in a Secret or in a patch of one, which need not be valid. Pure."""

import base64
import contextlib
from collections.abc import Iterator
from typing import Any


def of(content: Any, namespace: str) -> Iterator[bytes]:
    """Yield the decoded values. The name of its own namespace, which tokens have, is none."""
    for field, values in _fields(content):
        for text in _scalars(values) if field in ("data", "stringData") else ():
            value = text.encode(errors="replace")
            if field == "data":
                with contextlib.suppress(ValueError):
                    value = base64.b64decode(b"".join(value.splitlines()), validate=True)
            if value != namespace.encode():
                yield value


def _fields(content: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(content, dict):
        yield from content.items()
    for operation in content if isinstance(content, list) else ():
        match operation:
            case {"path": str(path), "value": value}:
                yield from [(path[1:].partition("/")[0], value)] if path else _fields(value)


def _scalars(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _scalars(each)
    elif value is not None:
        yield str(value)
