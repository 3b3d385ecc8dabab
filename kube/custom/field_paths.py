"""Resolves the simple field paths used in CRDs, such as `.spec.size`, against a schema."""

import re
from typing import Any

from podling.kube.custom.structural import OpenApi

_TOKENS = re.compile(r"'(?:[^'\\]|\\.)*'|[.\[\]]|[^.\[\]]+")


class PathError(ValueError):
    """The path is malformed or names no field of the schema. The message is upstream's."""


def resolve(path: str, schema: OpenApi, *, subscripts: bool = True) -> tuple[list[str], OpenApi]:
    """The steps of a path and the schema it leads to. Raises PathError.

    `subscripts` allows `['some key']` beside `.key`.
    """
    steps: list[str] = []
    tokens = iter(_TOKENS.findall(path))
    for token in tokens:
        if token == "[" and not subscripts:
            raise PathError("array notation is not allowed")
        if token not in (".", "["):
            raise PathError(f"expected [ or . but got: {token}")
        name = next(tokens, None)
        if name is None:
            raise PathError("unexpected end of JSON path")
        if token == "[":
            if len(name) < 2 or name[0] != "'" or name[-1] != "'":
                raise PathError(f"expected single quoted string but got {name}")
            name = re.sub(r"\\(.)", r"\1", name[1:-1])
            if (end := next(tokens, None)) != "]":
                raise PathError(
                    f"expected ] but got {end}" if end else "unexpected end of JSON path"
                )
        schema = _child(schema, name)
        steps.append(name)
    return steps, schema


def _child(schema: OpenApi, name: str) -> OpenApi:
    properties, additional = schema.get("properties"), schema.get("additionalProperties")
    found: Any = (properties or {}).get(name) if properties else additional
    if not isinstance(found, dict):
        raise PathError("does not refer to a valid field")
    return found
