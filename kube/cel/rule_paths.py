"""Parses a rule's `fieldPath` or a selectable field, such as `.spec.size` or `.spec['a.b']`."""

import re
from collections.abc import Iterator
from typing import Final

from podling.kube.cel.declarations import Schema

_TOKEN = re.compile(r"'(?:[^'\\]|\\.)*'|[.\[\]]|'?[^.\[\]]+", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPED: Final = {
    "a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "'": "'",
    "\\": "\\",
}  # fmt: skip


def resolve(path: str, schema: Schema, *, subscripts: bool = True) -> tuple[str, Schema]:
    """Return the path in error format, such as `spec.labels[app]`, and the schema of its field.

    `subscripts` allows `['some key']` beside `.key`. Raises ValueError with upstream's message.
    """
    resolved = ""
    tokens = iter(_TOKEN.findall(path))
    for token in tokens:
        if token == ".":
            name = _next(tokens)
        elif token == "[":
            if not subscripts:
                raise ValueError("array notation is not allowed")
            name = _quoted(_next(tokens))
        else:
            raise ValueError(f"expected [ or . but got: {token}")
        properties, values = schema.get("properties"), schema.get("additionalProperties")
        if properties and isinstance(properties.get(name), dict):
            schema = properties[name]
            resolved += f".{name}" if resolved else name
        elif not properties and isinstance(values, dict):
            schema = values
            resolved += f"[{name}]"
        else:
            raise ValueError("does not refer to a valid field")
        if token == "[" and (closing := _next(tokens)) != "]":
            raise ValueError(f"expected ] but got {closing}")
    return resolved, schema


def _next(tokens: Iterator[str]) -> str:
    token = next(tokens, None)
    if token is None:
        raise ValueError("unexpected end of JSON path")
    return token


def _quoted(token: str) -> str:
    if len(token) < 2 or token[0] != "'" or token[-1] != "'":
        raise ValueError(f"expected single quoted string but got {token}")
    try:
        return _ESCAPE.sub(lambda match: _ESCAPED[match[1]], token[1:-1])
    except KeyError as error:
        raise ValueError(f"invalid string literal: invalid escape char \\{error.args[0]}") from None
