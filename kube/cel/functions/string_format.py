"""`'%s'.format([x])` as Kubernetes has it, which is version 2 of cel-go's string extension.

The CEL library implements a later version, which takes more types and quotes nothing.
"""

import math
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, Final, NamedTuple

from podling.kube.cel.functions.function import Function

NAME: Final = "@format"
TIMESTAMP, DURATION = "google.protobuf.Timestamp", "google.protobuf.Duration"

_CLAUSE = re.compile(r"%(?:(\.[0-9]*)?(.)|$)", re.DOTALL)
_HEX = (
    "only integers, byte buffers, and strings can be formatted as hex",
    ("int", "uint", "string", "bytes"),
)
_VERBS: Final = {
    "s": (
        "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, "
        "types, durations, and timestamps",
        ("string", "bool", "bytes", "int", "uint", "double", "map", "list", "null", "type",
         TIMESTAMP, DURATION),
    ),
    "d": ("decimal clause can only be used on integers", ("int", "uint")),
    "f": ("fixed-point clause can only be used on doubles", ("double", "string")),
    "e": ("scientific clause can only be used on doubles", ("double", "string")),
    "b": ("only integers and bools can be formatted as binary", ("int", "uint", "bool")),
    "o": ("octal clause can only be used on integers", ("int", "uint")),
    "x": _HEX,
    "X": _HEX,
}  # fmt: skip
"""For each verb: the error for a value of another type, and the types that it takes."""
_TYPES: Final = {
    str: "string", bool: "bool", bytes: "bytes", bytearray: "bytes", int: "int", float: "double",
    dict: "map", list: "list", type(None): "null", datetime: TIMESTAMP, timedelta: DURATION,
}  # fmt: skip
_ESCAPES = dict(zip('"\\\a\b\f\n\r\t\v', '"\\abfnrtv', strict=True))
_SUPERSCRIPTS = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹", "+")
_PRECISION_MAX = 1000


class Clause(NamedTuple):
    """One `%` of a format string that takes an argument, such as `%.2f`."""

    verb: str
    precision: int

    def refusal(self, type_name: str) -> str | None:
        """Return the error for an argument of this type, or None if the clause takes it."""
        text, types = _VERBS[self.verb]
        if type_name in types:
            return None
        return f"error during formatting: {text}, was given {type_name}"


def pieces(template: str, count: int) -> Iterator[str | Clause]:
    """Yield the text and the clauses of a format string with `count` arguments. Raises
    ValueError.
    """
    end = used = 0
    for match in _CLAUSE.finditer(template):
        yield template[end : match.start()]
        end = match.end()
        precision, verb = match.groups()
        if match[0] == "%%":
            yield "%"
            continue
        if used >= count:
            raise ValueError(f"index {used} out of range")
        if verb is None:
            raise ValueError("unexpected end of string")
        failed = "could not parse formatting clause: "
        if precision == "." or float(precision[1:] if precision else 0) > _PRECISION_MAX:
            raise ValueError(f"{failed}error while parsing precision")
        if verb not in _VERBS:
            raise ValueError(f'{failed}unrecognized formatting clause "{verb}"')
        used += 1
        yield Clause(verb, int(precision[1:]) if precision else 6)
    yield template[end:]


def _format(template: str, arguments: list[Any]) -> str:
    values = iter(arguments)
    return "".join(
        piece if isinstance(piece, str) else _formatted(piece, next(values))
        for piece in pieces(template, len(arguments))
    )


def _formatted(clause: Clause, value: Any) -> str:
    if refusal := clause.refusal(_TYPES.get(type(value), "type")):
        raise ValueError(refusal)
    if clause.verb == "s":
        return _text(value)
    if clause.verb in "fe":
        return _number(clause, value)
    if isinstance(value, int):
        return format(value, clause.verb)
    digits: str = (value.encode() if isinstance(value, str) else value).hex()
    return digits.upper() if clause.verb == "X" else digits


def _number(clause: Clause, value: float | str) -> str:
    """Format a double for the locale en-US. For `%e`, cel-go takes the precision as the width."""
    if isinstance(value, str) and value not in ("NaN", "Infinity", "-Infinity"):
        raise ValueError(f"error during formatting: {_VERBS[clause.verb][0]}, was given string")
    number = float(value)
    if not math.isfinite(number):
        text = {"inf": "∞", "-inf": "-∞", "nan": "NaN"}[str(number)]
    elif clause.verb == "f":
        text = f"{number:,.{clause.precision}f}"
    else:
        mantissa, exponent = f"{number:e}".split("e")
        text = f"{mantissa}\u00d710{exponent.translate(_SUPERSCRIPTS)}"
    return text.rjust(clause.precision) if clause.verb == "e" else text


def _text(value: Any) -> str:
    match value:
        case list():
            return f"[{', '.join(map(_literal, value))}]"
        case dict():
            entries = sorted((_literal(key), _literal(item)) for key, item in value.items())
            return f"{{{', '.join(map(':'.join, entries))}}}"
        case bool() | None:
            return {True: "true", False: "false", None: "null"}[value]
        case bytes() | bytearray():
            return value.decode()
        case float():
            return _shortest(value)
        case timedelta():
            return f"{Decimal(value // timedelta.resolution).scaleb(-6).normalize():f}s"
        case datetime():
            moment = value.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds")
            return f"{moment.rstrip('0').removesuffix('.')}Z"
    return str(value) if isinstance(value, str | int) else str(value.name()).lower()


def _literal(value: Any) -> str:
    """Format an item of a list or map as it would be written in CEL."""
    match value:
        case str():
            return _quoted(value)
        case bytes() | bytearray():
            return f"b{_quoted(value.decode())}"
        case float():
            return f"{value:f}" if math.isfinite(value) else _quoted(_shortest(value))
        case timedelta():
            return f'duration("{_text(value)}")'
        case datetime():
            return f'timestamp("{_text(value)}")'
    return _text(value)


def _shortest(number: float) -> str:
    """Format a double as Go's `%g` does."""
    if not math.isfinite(number):
        return {"inf": "+Inf", "-inf": "-Inf", "nan": "NaN"}[str(number)]
    exact = Decimal(repr(number)).normalize()
    if -4 <= exact.adjusted() < 6:
        return f"{exact:f}"
    return f"{number:.{len(exact.as_tuple().digits) - 1}e}"


def _quoted(text: str) -> str:
    """Quote a string as Go's `%q` does."""
    return f'"{"".join(map(_escaped, text))}"'


def _escaped(character: str) -> str:
    if character in _ESCAPES:
        return f"\\{_ESCAPES[character]}"
    if character.isprintable():
        return character
    code = ord(character)
    if code < 0x80:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


FUNCTIONS = (Function(NAME, ("string", "list<dyn>"), "string", _format, member=True),)
