"""JSONPath for printer columns: kubectl's dialect, without `range` and surrounding text.

Examples: `.spec.image`, `.metadata.labels['app']`, `.metadata.labels.app\\.io/name`,
`.spec.ports[0:2].name`, `.status.conditions[?(@.type=="Ready")].status`, `..name`, `[*]`. A path to
a missing field finds nothing. Source: the Kubernetes page "JSONPath Support".
"""

import operator
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

Step = Callable[[list[Any]], list[Any]]


class JsonPathError(ValueError):
    """The path cannot be parsed, or does not fit the values that it is applied to."""


class JsonPath:
    """A parsed JSONPath expression."""

    def __init__(self, text: str) -> None:
        """Parse the path. Raises JsonPathError."""
        self.text = text
        self._steps = tuple(_parse(text))

    def find(self, obj: Any) -> list[Any]:
        """Return every value that the path selects. Raises JsonPathError if it indexes a
        non-list.
        """
        found = [obj]
        for step in self._steps:
            found = step(found)
        return found


_FIELD: Final = re.compile(r"(?:\\.|[^\s.,\[\]$@{}\\])+", re.S)
_SLICE: Final = re.compile(r"(-?\d*)(:-?\d*)?(:-?\d*)?", re.ASCII)
_COMPARISON: Final = re.compile(r"([^!<>=]+)([!<>=]+)(.+)", re.S)
_OPERATORS: Final[dict[str, Callable[[Any, Any], Any]]] = {
    "==": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt,
    ">=": operator.ge,
}  # fmt: skip


def _parse(text: str) -> Iterator[Step]:
    place = 0
    while place < len(text):
        if text[place] in " @$":
            place += 1
        elif text[place] == "[":
            end = _closing(text, place)
            yield _bracket(text[place + 1 : end].strip())
            place = end + 1
        elif text[place] == ".":
            if text.startswith("..", place):
                yield _descendants
                place += 1
                if text[place + 1 : place + 2] in ("[", ""):
                    place += 1
                    continue
            match = _FIELD.match(text, place + 1)
            name = match[0].replace("\\", "") if match else ""
            yield _children if name == "*" else _field(name)
            place = match.end() if match else place + 1
        else:
            raise JsonPathError(f"unrecognized character in action: {text[place]!r}")


def _closing(text: str, start: int) -> int:
    """Return the position where the bracket opened at `start` closes, ignoring brackets in
    quotes.
    """
    quote, depth = "", 0
    for place in range(start, len(text)):
        char = text[place]
        if quote:
            if char == quote and text[place - 1] != "\\":
                quote = ""
        elif char in "'\"":
            quote = char
        elif char in "[]":
            depth += 1 if char == "[" else -1
            if depth == 0:
                return place
    raise JsonPathError("unterminated array")


def _bracket(inner: str) -> Step:
    if inner.startswith("?(") and inner.endswith(")"):
        return _filter(inner[2:-1])
    if inner == "*":
        return _slice(None, None, 1)
    if re.fullmatch(r"'[^']*'", inner):
        return _field(inner[1:-1].replace("\\", ""))
    if "," in inner:
        union = [_bracket(part.strip()) for part in inner.split(",")]
        return lambda values: [one for step in union for one in step(values)]
    match = _SLICE.fullmatch(inner)
    if match is None or not inner:
        raise JsonPathError(f"invalid array index {inner}")
    if match[2] is None:
        return _index(int(inner))
    start, end, step = (
        int(part) if part else None for part in (match[1], match[2][1:], (match[3] or "")[1:])
    )
    if step is not None and step <= 0:
        raise JsonPathError("step must be > 0")
    return _slice(start, end, step)


def _slice(start: int | None, end: int | None, step: int | None) -> Step:
    """Return the step that slices a list. Both bounds must be within the list."""

    def pick(values: list[Any]) -> list[Any]:
        found: list[Any] = []
        for value in _lists(values):
            size = len(value)
            first, last = start or 0, size if end is None else end
            first, last = (place + size if place < 0 else place for place in (first, last))
            if first != last and not 0 <= first < last <= size:
                raise JsonPathError(f"array index out of bounds: {first}:{last}, length {size}")
            found += value[first:last:step]
        return found

    return pick


def _field(name: str) -> Step:
    return lambda values: [one[name] for one in values if isinstance(one, dict) and name in one]


def _index(index: int) -> Step:
    def step(values: list[Any]) -> list[Any]:
        found = []
        for value in _lists(values):
            if not -len(value) <= index < len(value):
                text = f"array index out of bounds: index {index}, length {len(value)}"
                raise JsonPathError(text)
            found.append(value[index])
        return found

    return step


def _lists(values: Iterable[Any]) -> Iterator[list[Any]]:
    for value in values:
        if value is None:
            continue
        if not isinstance(value, list):
            raise JsonPathError("not an array or slice")
        yield value


def _children(values: list[Any]) -> list[Any]:
    found: list[Any] = []
    for value in values:
        if isinstance(value, dict | list):
            found.extend(value.values() if isinstance(value, dict) else value)
    return found


def _descendants(values: list[Any]) -> list[Any]:
    """Return all non-empty objects and lists in `values`, recursively, parents first."""
    found = []
    for value in values:
        if isinstance(value, dict | list) and value:
            found += [value, *_descendants(_children([value]))]
    return found


def _filter(text: str) -> Step:
    """Return the step that keeps the list items for which a field exists or a comparison holds."""
    match = _COMPARISON.fullmatch(text)
    if match is None:
        wanted = tuple(_parse(text))
        return lambda values: [
            item for value in _lists(values) for item in value if _apply(wanted, item)
        ]
    left, right = _operand(match[1].strip()), _operand(match[3].strip())
    compare = _OPERATORS.get(match[2])
    if compare is None:
        raise JsonPathError(f"unrecognized filter operator {match[2]}")

    def passes(item: Any) -> bool:
        one, other = left(item), right(item)
        if len(one) > 1 or len(other) > 1:
            raise JsonPathError("can only compare one element at a time")
        try:
            return bool(one and other and compare(one[0], other[0]))
        except TypeError:
            raise JsonPathError("incompatible types for comparison") from None

    return lambda values: [item for value in _lists(values) for item in value if passes(item)]


def _apply(steps: tuple[Step, ...], value: Any) -> list[Any]:
    found = [value]
    for step in steps:
        found = step(found)
    return found


def _operand(text: str) -> Callable[[Any], list[Any]]:
    """Parse one side of a filter comparison: a literal, or a path relative to the item."""
    if re.fullmatch(r"'.*'|\".*\"", text, re.S):
        literal: Any = re.sub(r"\\(.)", r"\1", text[1:-1])
    elif text in ("true", "false"):
        literal = text == "true"
    elif re.fullmatch(r"[+-]?\d+(\.\d*)?", text, re.ASCII):
        literal = float(text) if "." in text else int(text)
    else:
        steps = tuple(_parse(text))
        return lambda item: _apply(steps, item)
    return lambda item: [literal]
