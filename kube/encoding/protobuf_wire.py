"""Primitives of the protobuf wire format: tags, varints and length-delimited values."""

from typing import Final

VARINT: Final = 0
FIXED64: Final = 1
LENGTH: Final = 2


def varint(value: int) -> bytes:
    """Encode a varint: seven bits per byte, least significant first. Negative numbers take 64
    bits.
    """
    if 0 <= value < 128:
        return bytes((value,))
    value &= 0xFFFF_FFFF_FFFF_FFFF
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    out.append(value)
    return bytes(out)


def tag(number: int, wire_type: int) -> bytes:
    return varint(number << 3 | wire_type)


def delimited(data: bytes) -> bytes:
    """Prefix a string, bytes or a message with its length."""
    return varint(len(data)) + data


def bytes_field(number: int, data: bytes) -> bytes:
    """Encode a string, bytes or message field, including its tag."""
    return tag(number, LENGTH) + delimited(data)


def number_field(number: int, value: int) -> bytes:
    """Encode an integer or boolean field, including its tag."""
    return tag(number, VARINT) + varint(value)
