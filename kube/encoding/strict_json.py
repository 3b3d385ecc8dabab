"""Reading JSON bodies: fast, bounded, and with an eye for keys that occur twice.

A list of a million empty lists fits into 3 MB, and keeps a parser busy for half a second. So the
values are counted before anything is made of them.

A JSON parser keeps the last of several equal keys and says nothing. `fieldValidation=Strict` has to
name them, so the bodies of such requests are read a second time, by a parser that sees each pair.
"""

import contextlib
import json
from typing import Any

import orjson

MAX_DEPTH = 200
"""Nesting. What is read here has to be written again, and orjson writes 254 levels."""
MAX_VALUES = 130_000
"""Of any type, at any depth."""
MAX_DUPLICATES = 100
"""Keys that are named."""


class JsonError(ValueError):
    """Not JSON, or nested too deeply."""


class _Pairs(list[tuple[str, Any]]):
    """A JSON object before its equal keys have fallen together."""


def loads(body: bytes, *, find_duplicates: bool = True) -> tuple[Any, list[str]]:
    """The value, and for each key that occurs more than once in its object, upstream's text.

    Raises JsonError.
    """
    if has_more_values(body):
        raise JsonError(f"error decoding JSON: more than {MAX_VALUES} values")
    try:
        value = orjson.loads(body)
    except orjson.JSONDecodeError as error:
        raise JsonError(f"error decoding JSON: {error}") from None
    if len(body) - len(body.translate(None, b"{[")) > MAX_DEPTH and is_too_deep(value):
        raise JsonError(f"error decoding JSON: nested more than {MAX_DEPTH} levels deep")
    if not find_duplicates or orjson.dumps(value) == body.strip():
        # What a value without equal keys is written as cannot have had any.
        return value, []
    return value, _duplicates(body)


def weigh(body: bytes) -> int:
    """How many values there are at most in JSON: text may hold commas and brackets, too."""
    return len(body) - len(body.translate(None, b",{["))


def has_more_values(body: bytes, most: int = MAX_VALUES) -> bool:
    """Whether JSON has more than `most` values. It is not parsed for that."""
    if len(body) <= most or weigh(body) <= most:
        return False
    plain = body.replace(b"\\\\", b"").replace(b'\\"', b"")
    # Each value has two texts at most, its name and itself, and four quotation marks.
    if plain.count(b'"') > 4 * most:
        return True
    return weigh(b"".join(plain.split(b'"')[::2])) > most


def is_too_deep(value: Any) -> bool:
    """Whether a value is nested more than MAX_DEPTH levels deep."""
    layer = [value]
    for _ in range(MAX_DEPTH):
        layer = [
            inner
            for one in layer
            if isinstance(one, dict | list)
            for inner in (one.values() if isinstance(one, dict) else one)
            if isinstance(inner, dict | list)
        ]
        if not layer:
            return False
    return True


def equal(left: Any, right: Any) -> bool:
    """JSON's equality: 1 is 1.0, but unlike in Python it is not true."""
    if left != right:
        return False
    # Equal values nearly always have equal texts, which is found without walking them.
    with contextlib.suppress(orjson.JSONEncodeError):
        sort = orjson.OPT_SORT_KEYS
        if orjson.dumps(left, option=sort) == orjson.dumps(right, option=sort):
            return True
    return _have_same_booleans(left, right)


def _have_same_booleans(left: Any, right: Any) -> bool:
    """Of two values that Python takes for equal."""
    if isinstance(left, dict):
        return all(_have_same_booleans(value, right[name]) for name, value in left.items())
    if isinstance(left, list):
        return all(map(_have_same_booleans, left, right))
    return isinstance(left, bool) == isinstance(right, bool)


def _duplicates(body: bytes) -> list[str]:
    found: dict[str, None] = {}
    _walk(json.loads(body, object_pairs_hook=_Pairs, parse_int=str, parse_float=str), "", found)
    return [f'duplicate field "{path}"' for path in list(found)[:MAX_DUPLICATES]]


def _walk(value: Any, path: str, found: dict[str, None]) -> None:
    if isinstance(value, _Pairs):
        seen: set[str] = set()
        for key, inner in value:
            where = f"{path}.{key}" if path else key
            if key in seen:
                found[where] = None
            seen.add(key)
            _walk(inner, where, found)
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            _walk(inner, f"{path}[{index}]", found)


def strict_error(unknown: list[str], duplicates: list[str]) -> str:
    """Upstream's text for a body that strict validation refuses; `duplicates` as `loads` gives."""
    texts = [*(f'unknown field "{path}"' for path in unknown), *duplicates]
    return f"strict decoding error: {', '.join(texts)}"
