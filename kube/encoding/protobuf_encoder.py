"""Encodes objects as Kubernetes protobuf, using the same table that `kube.protobuf` decodes with.

An object becomes an envelope: `k8s\\0` and a `runtime.Unknown` with its apiVersion, its kind and
its own message. A watch is a sequence of messages, each prefixed by its length as four big-endian
bytes. Each is a `WatchEvent` without an envelope, whose object has one.

Source: the protobuf encoding guide, and apimachinery's `runtime/serializer/protobuf`.
"""

import base64
import struct
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, Final, NamedTuple

import orjson

from podling.kube import protobuf_table
from podling.kube.encoding.protobuf_wire import (
    FIXED64,
    LENGTH,
    VARINT,
    bytes_field,
    delimited,
    number_field,
    tag,
    varint,
)
from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object

MAGIC: Final = b"k8s\0"
_META: Final = "k8s.io.apimachinery.pkg.apis.meta.v1"
_EXTENSIONS: Final = "k8s.io.apiextensions_apiserver.pkg.apis.apiextensions.v1"

_Write = Callable[[Any], bytes]
"""Encodes a JSON value as the bytes that follow its field's tag."""


class _Step(NamedTuple):
    """The instructions for encoding one field."""

    tag: bytes
    name: str
    """The JSON name; empty for a message whose fields are inlined in the parent object."""
    shape: str
    """`one`, `list` or `map`."""
    write: _Write
    """Encodes the value, one list item, or one map value."""


class NoMessage(ValueError):
    """The kind has no protobuf form: a custom resource, or a Table."""


def has_message(api_version: str, kind: str) -> bool:
    """Whether objects of the kind can be encoded as protobuf."""
    return protobuf_table.message_of(api_version, kind) is not None


def encode(obj: Object) -> bytes:
    """Encode a valid object in a protobuf envelope. Raises NoMessage."""
    start, end = encode_around(obj, 0)
    return start + end


def encode_around(obj: Object, items_bytes: int) -> tuple[bytes, bytes]:
    """Return what precedes and follows the items of a list, given as `obj` without them.

    `items_bytes` is the total size of what `encode_items` returns for them. Raises NoMessage.
    """
    fields = _message(obj, _message_name(obj))
    api_version, kind = obj.get("apiVersion", ""), obj.get("kind", "")
    names = bytes_field(1, api_version.encode()) + bytes_field(2, kind.encode())
    start = MAGIC + bytes_field(1, names) + tag(2, LENGTH) + varint(len(fields) + items_bytes)
    return start + fields, bytes_field(3, b"") + bytes_field(4, b"")


def encode_items(obj: Object, items: list[Object]) -> bytes:
    """Encode some items of the list `obj`. Raises NoMessage."""
    return _message({"items": items}, _message_name(obj))


def _message_name(obj: Object) -> str:
    api_version, kind = obj.get("apiVersion", ""), obj.get("kind", "")
    message = protobuf_table.message_of(api_version, kind)
    if message is None:
        raise NoMessage(f'kind "{kind}" of version "{api_version}" has no protobuf form')
    return message


def encode_event(type_: str, obj: Object) -> bytes:
    """Encode one watch event, prefixed by its length. Raises NoMessage."""
    event = bytes_field(1, type_.encode()) + bytes_field(2, bytes_field(1, encode(obj)))
    return struct.pack(">I", len(event)) + event


def _message(obj: Object, name: str) -> bytes:
    """Encode the fields that are present. Go reads a missing one as its zero value."""
    return b"".join(_fields(obj, name))


def _fields(obj: Object, name: str) -> Iterator[bytes]:
    for prefix, key, shape, write in _steps(name):
        if not key:
            inlined = write(obj)
            if inlined != b"\0":
                yield prefix + inlined
            continue
        value = obj.get(key)
        if value is None:
            continue
        if shape == "one":
            yield prefix + write(value)
        elif shape == "list":
            for item in value:
                yield prefix + write(item)
        else:
            for entry_key, entry in value.items():
                pair = bytes_field(1, entry_key.encode()) + write(entry)
                yield prefix + delimited(pair)


@cache
def _steps(name: str) -> tuple[_Step, ...]:
    steps = []
    for number, (key, shape, type_name, _) in protobuf_table.fields_of(name).items():
        wire, write = _SCALARS.get(type_name) or (LENGTH, _writer(type_name))
        if shape == "map":
            # The value is field 2 of an entry, and no map has numbers in it.
            steps.append(_Step(tag(int(number), LENGTH), key, shape, _map_value(write)))
        else:
            steps.append(_Step(tag(int(number), wire), key, shape, write))
    return tuple(steps)


def _map_value(write: _Write) -> _Write:
    return lambda value: b"\x12" + write(value)


def _writer(type_name: str) -> _Write:
    special = _SPECIAL.get(type_name)
    if special is not None:
        return lambda value: delimited(special(value))
    return lambda value: delimited(_message(value, type_name))


_SCALARS: Final[dict[str, tuple[int, _Write]]] = {
    "string": (LENGTH, lambda value: delimited(value.encode())),
    "bytes": (LENGTH, lambda value: delimited(base64.b64decode(value))),
    "bool": (VARINT, lambda value: b"\1" if value else b"\0"),
    "int32": (VARINT, varint),
    "int64": (VARINT, varint),
    "double": (FIXED64, lambda value: struct.pack("<d", value)),
}


# Messages that JSON knows in another form


def _time(text: str | None) -> bytes:
    """Encode a time as seconds and nanoseconds, to the microsecond. Null, Go's zero time, is
    empty.
    """
    if text is None:
        return b""
    seconds, micros = divmod(round(timestamps.parse_time(text) * 1_000_000), 1_000_000)
    return number_field(1, seconds) + number_field(2, micros * 1000)


def _text(value: Any) -> bytes:
    return bytes_field(1, str(value).encode())


def _int_or_string(value: int | str) -> bytes:
    if isinstance(value, str):
        return b"\x08\x01" + bytes_field(3, value.encode())
    return b"\x08\x00" + number_field(2, value)


def _raw(value: Any) -> bytes:
    return bytes_field(1, orjson.dumps(value))


def _items(values: list[str]) -> bytes:
    return b"".join(_text(value) for value in values)


def _schema(value: Object) -> bytes:
    return _message(value, f"{_EXTENSIONS}.JSONSchemaProps")


def _schema_or_list(value: Any) -> bytes:
    if isinstance(value, list):
        return b"".join(bytes_field(2, _schema(one)) for one in value)
    return bytes_field(1, _schema(value))


def _schema_or_truth(value: Any) -> bytes:
    if isinstance(value, bool):
        return b"\x08\x01" if value else b"\x08\x00"
    return b"\x08\x01" + bytes_field(2, _schema(value))


def _schema_or_names(value: Any) -> bytes:
    if isinstance(value, list):
        return b"".join(bytes_field(2, one.encode()) for one in value)
    return bytes_field(1, _schema(value))


_SPECIAL: Final[dict[str, _Write]] = {
    f"{_META}.Time": _time,
    f"{_META}.MicroTime": _time,
    f"{_META}.FieldsV1": _raw,
    f"{_META}.Verbs": _items,
    "k8s.io.apimachinery.pkg.api.resource.Quantity": _text,
    "k8s.io.apimachinery.pkg.util.intstr.IntOrString": _int_or_string,
    "k8s.io.apimachinery.pkg.runtime.RawExtension": _raw,
    f"{_EXTENSIONS}.JSON": _raw,
    f"{_EXTENSIONS}.JSONSchemaPropsOrArray": _schema_or_list,
    f"{_EXTENSIONS}.JSONSchemaPropsOrBool": _schema_or_truth,
    f"{_EXTENSIONS}.JSONSchemaPropsOrStringArray": _schema_or_names,
    "k8s.io.api.authentication.v1.AttestationValue": _items,
    "k8s.io.api.authentication.v1.ExtraValue": _items,
    "k8s.io.api.authorization.v1.ExtraValue": _items,
    "k8s.io.api.certificates.v1.ExtraValue": _items,
}
