"""Builds a decoding plan for each protobuf message from the generated table, on first use.

The table maps each field number to [JSON name, `one`|`list`|`map`, type, flags]. The type is a
protobuf scalar or a message name; for a map it is the type of the values. The flags describe Go's
JSON encoding, which the wire format cannot: `p` is a pointer, so present and zero differ; `o` is
omitted from JSON when empty; `i` has the message's fields inlined in the parent object; `?`
belongs to a type with a JSON form of its own.
"""

import pkgutil
from collections.abc import Mapping, Sequence
from enum import IntEnum
from functools import cache
from typing import Any, NamedTuple

import orjson

_META = "k8s.io.apimachinery.pkg.apis.meta.v1"
_DELETE_OPTIONS = f"{_META}.DeleteOptions"
_PARTIAL_OBJECT = f"{_META}.PartialObjectMetadata"
_PARTIAL_MESSAGES = {
    _PARTIAL_OBJECT: {"1": ("metadata", "one", f"{_META}.ObjectMeta", "o")},
    f"{_PARTIAL_OBJECT}List": {
        "1": ("metadata", "one", f"{_META}.ListMeta", "o"),
        "2": ("items", "list", _PARTIAL_OBJECT, ""),
    },
}
"""The partial metadata messages, which any kind can take but the published definitions lack."""

_VARINT, _FIXED64, _LENGTH = 0, 1, 2
_INTEGERS = ("int32", "int64", "bool")


class Op(IntEnum):
    """The operation that decodes a field's bytes."""

    STRING = 1
    MESSAGE = 2
    MESSAGES = 3
    STRINGS = 4
    INTEGER = 5
    BOOLEAN = 6
    MAP = 7
    INLINE = 8
    BYTES = 9
    DOUBLE = 10
    INTEGERS = 11
    PACKED = 12


class Step(NamedTuple):
    """The instructions for decoding one field."""

    op: Op
    name: str
    """The field's JSON name."""
    type_name: str
    """The message name, or the scalar type that a list or map holds."""
    keep_zero: bool
    """Whether a zero scalar is still written to JSON."""


Plan = dict[int, Step]
"""The decoding steps of a message by tag, which is the field number and wire type."""


@cache
def _table() -> dict[str, dict[str, Any]]:
    text = pkgutil.get_data("podling.kube.data", "protobuf.json")
    if text is None:
        raise FileNotFoundError("kube/data/protobuf.json is missing: run scripts/generate_kube.py")
    table: dict[str, dict[str, Any]] = orjson.loads(text)
    return table


def message_of(api_version: str, kind: str) -> str | None:
    """Return the name of a kind's protobuf message, or None. DeleteOptions exists in every
    version.
    """
    if kind == "APIVersions":  # `/api` names none.
        api_version = api_version or "v1"
    if kind == "DeleteOptions":
        return _DELETE_OPTIONS
    if api_version.startswith("meta.k8s.io/") and f"{_META}.{kind}" in _PARTIAL_MESSAGES:
        return f"{_META}.{kind}"
    name: str | None = _table()["kinds"].get(f"{api_version} {kind}")
    return name


def fields_of(message: str) -> Mapping[str, Sequence[str]]:
    """Return a message's fields as number -> [JSON name, shape, type, flags]. Raises KeyError."""
    found: Mapping[str, Sequence[str]] | None = _PARTIAL_MESSAGES.get(message)
    return found if found is not None else _table()["messages"][message]


@cache
def plan(message: str) -> Plan:
    """Return the decoding plan of a message. Raises KeyError if the table does not have it."""
    steps: Plan = {}
    for number, (name, shape, type_name, flags) in fields_of(message).items():
        op, wire = _op(shape, type_name, flags)
        keep_zero = "p" in flags or "o" not in flags
        steps[int(number) << 3 | wire] = Step(op, name, type_name, keep_zero)
        if op is Op.INTEGERS:
            packed = Step(Op.PACKED, name, type_name, keep_zero)
            steps[int(number) << 3 | _LENGTH] = packed
    return steps


def _op(shape: str, type_name: str, flags: str) -> tuple[Op, int]:
    if shape == "map":
        return Op.MAP, _LENGTH
    many = shape == "list"
    if type_name in _INTEGERS:
        if many:
            return Op.INTEGERS, _VARINT
        return (Op.BOOLEAN if type_name == "bool" else Op.INTEGER), _VARINT
    if type_name == "double":
        return Op.DOUBLE, _FIXED64
    if type_name == "string":
        return (Op.STRINGS if many else Op.STRING), _LENGTH
    if type_name == "bytes":
        return Op.BYTES, _LENGTH
    if "i" in flags:
        return Op.INLINE, _LENGTH
    return (Op.MESSAGES if many else Op.MESSAGE), _LENGTH
