"""Encodes OpenAPI v2 as the protobuf message that kubectl requests (openapi.v2.Document). Pure.

Each message has a table that maps JSON members to field encoders. Maps with free keys, such as
paths, become lists of name-value pairs, and free-form values become YAML text, for which JSON is
used. Source: github.com/google/gnostic-models, openapiv2/OpenAPIv2.proto.
"""

import struct
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from podling.kube.encoding.protobuf_wire import FIXED64, bytes_field, number_field, tag
from podling.kube.objects.meta import Object

_Field = Callable[[Any], bytes]
_Table = Mapping[str, _Field]
_EXTENSION = "x-"


def encode(document: Object) -> bytes:
    """Encode an OpenAPI v2 document as protobuf."""
    return _message(document, _DOCUMENT)


def _message(value: Object, table: _Table) -> bytes:
    written = []
    for key, one in value.items():
        if key in table:
            written.append(table[key](one))
        elif key.startswith(_EXTENSION) and _EXTENSION in table:
            written.append(table[_EXTENSION]((key, one)))
    return b"".join(written)


def _text(number: int) -> _Field:
    return lambda value: bytes_field(number, value.encode())


def _texts(number: int) -> _Field:
    return lambda values: b"".join(bytes_field(number, value.encode()) for value in values)


def _integer(number: int) -> _Field:
    return lambda value: number_field(number, value)


def _double(number: int) -> _Field:
    return lambda value: tag(number, FIXED64) + struct.pack("<d", value)


def _any(number: int) -> _Field:
    return lambda value: bytes_field(number, bytes_field(2, orjson.dumps(value)))


def _repeated_any(number: int) -> _Field:
    write = _any(number)
    return lambda values: b"".join(map(write, values))


def _extension(number: int) -> _Field:
    return lambda pair: bytes_field(number, bytes_field(1, pair[0].encode()) + _any(2)(pair[1]))


def _part(number: int, write: _Field) -> _Field:
    return lambda value: bytes_field(number, write(value))


def _parts(number: int, write: _Field) -> _Field:
    return lambda values: b"".join(bytes_field(number, write(value)) for value in values)


def _named(number: int, write: _Field) -> _Field:
    """Return an encoder that writes a map as repeated pairs of a name and a message."""
    return lambda values: b"".join(
        bytes_field(number, bytes_field(1, name.encode()) + bytes_field(2, write(value)))
        for name, value in values.items()
    )


def _schema(value: Object) -> bytes:
    return _message(value, _SCHEMA)


def _schema_or_boolean(value: Any) -> bytes:
    return number_field(2, value) if isinstance(value, bool) else bytes_field(1, _schema(value))


def _one_or_more(write: _Field) -> _Field:
    return lambda value: _parts(1, write)(value if isinstance(value, list) else [value])


def _parameter(value: Object) -> bytes:
    """Encode a body, query or path parameter."""
    if value["in"] == "body":
        return bytes_field(1, bytes_field(1, _message(value, _BODY_PARAMETER)))
    number, table = (3, _QUERY_PARAMETER) if value["in"] == "query" else (4, _PATH_PARAMETER)
    return bytes_field(1, bytes_field(2, bytes_field(number, _message(value, table))))


def _response(value: Object) -> bytes:
    return bytes_field(1, _message(value, _RESPONSE))


def _operation(value: Object) -> bytes:
    return _message(value, _OPERATION)


_SCHEMA: _Table = {
    "$ref": _text(1),
    "format": _text(2),
    "title": _text(3),
    "description": _text(4),
    "default": _any(5),
    "multipleOf": _double(6),
    "maximum": _double(7),
    "exclusiveMaximum": _integer(8),
    "minimum": _double(9),
    "exclusiveMinimum": _integer(10),
    "maxLength": _integer(11),
    "minLength": _integer(12),
    "pattern": _text(13),
    "maxItems": _integer(14),
    "minItems": _integer(15),
    "uniqueItems": _integer(16),
    "maxProperties": _integer(17),
    "minProperties": _integer(18),
    "required": _texts(19),
    "enum": _repeated_any(20),
    "additionalProperties": _part(21, _schema_or_boolean),
    "type": _part(22, _one_or_more(str.encode)),
    "items": _part(23, _one_or_more(_schema)),
    "allOf": _parts(24, _schema),
    "properties": _part(25, _named(1, _schema)),
    _EXTENSION: _extension(31),
}
_BODY_PARAMETER: _Table = {
    "description": _text(1),
    "name": _text(2),
    "in": _text(3),
    "required": _integer(4),
    "schema": _part(5, _schema),
}
_QUERY_PARAMETER: _Table = {
    "required": _integer(1),
    "in": _text(2),
    "description": _text(3),
    "name": _text(4),
    "type": _text(6),
    "uniqueItems": _integer(20),
}
_PATH_PARAMETER: _Table = {
    "required": _integer(1),
    "in": _text(2),
    "description": _text(3),
    "name": _text(4),
    "type": _text(5),
    "uniqueItems": _integer(19),
}
_RESPONSE: _Table = {"description": _text(1), "schema": _part(2, _part(1, _schema))}
_OPERATION: _Table = {
    "description": _text(3),
    "operationId": _text(5),
    "produces": _texts(6),
    "consumes": _texts(7),
    "parameters": _parts(8, _parameter),
    "responses": _part(9, _named(1, _response)),
    _EXTENSION: _extension(13),
}
_PATH_ITEM: _Table = {
    "get": _part(2, _operation),
    "put": _part(3, _operation),
    "post": _part(4, _operation),
    "delete": _part(5, _operation),
    "patch": _part(8, _operation),
    "parameters": _parts(9, _parameter),
}
_INFO: _Table = {"title": _text(1), "version": _text(2)}
_DOCUMENT: _Table = {
    "swagger": _text(1),
    "info": _part(2, lambda value: _message(value, _INFO)),
    "paths": _part(8, _named(2, lambda value: _message(value, _PATH_ITEM))),
    "definitions": _part(9, _named(1, _schema)),
}
