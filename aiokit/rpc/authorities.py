"""Replaces an invalid `:authority` before nghttp2 sees it.

Some of etcd's Go clients put a socket's path or a list of endpoints there. gRPC's own servers
accept that, while nghttp2 resets the stream, and no handler reads the value.

The replacement has one character, so our HPACK table evicts no entry sooner than the client's, and
all its indexes stay valid (RFC 7541, section 4.4). Whatever is not understood here is passed on.
"""

import struct

from podling.aiokit import http2

_PREFACE_BYTES = 24
_FRAME = struct.Struct(">IB4x")
"""The head of a frame: its length and type in one number, and its flags."""
_HEADERS, _PADDED_OR_PRIORITY = 0x01, 0x28
_LARGEST_FRAME = 1 << 14
_AUTHORITY = 1
"""The index of the name in HPACK's static table."""
_LEADING_FIELDS = 6
"""A block begins with at most two changes of the table's size, and the four pseudo-headers."""


class AuthorityFilter:
    """Filters the bytes that a client sends on one connection."""

    def __init__(self) -> None:
        self._needed: bool | None = None
        """Whether this client's authority is invalid, which its first request shows."""
        self._passing = _PREFACE_BYTES
        """The bytes to pass on before the next frame begins."""
        self._held = b""
        """The beginning of a frame that cannot be judged yet."""

    def filter(self, data: bytes) -> bytes:
        if self._needed is False:
            return data
        data = self._held + data
        parts: list[bytes] = []
        copied, at, size = 0, self._passing, len(data)
        while (payload := at + _FRAME.size) <= size:
            word, flags = _FRAME.unpack_from(data, at)
            length = word >> 8
            end = payload + length
            plain_head = word & 0xFF == _HEADERS and not flags & _PADDED_OR_PRIORITY
            if plain_head and length <= _LARGEST_FRAME:
                if end > size:
                    break
                self._needed = self._needed or not http2.is_valid_request(data[at:end])
                if not self._needed:
                    return data
                if block := _replaced(data[payload:end]):
                    parts += data[copied:at], len(block).to_bytes(3), data[at + 3 : payload], block
                    copied = end
            at = end
        self._held, self._passing = data[at:], max(at - size, 0)
        return b"".join([*parts, data[copied:at]])


def _replaced(block: bytes) -> bytes | None:
    """Return a header block with another authority, or None if it does not spell one out."""
    at = 0
    try:
        for _ in range(_LEADING_FIELDS):
            first = block[at]
            if first >= 0x80 or 0x20 <= first < 0x40:  # An index, or a size of the table.
                _, at = _integer(block, at, 0x7F if first >= 0x80 else 0x1F)
                continue
            name, value = _integer(block, at, 0x3F if first >= 0x40 else 0x0F)
            length, text = _integer(block, value, 0x7F)
            at = text + length
            if not name or not length or at > len(block):
                return None
            if name == _AUTHORITY:
                return block[:value] + b"\x01-" + block[at:]
    except IndexError:
        pass
    return None


def _integer(block: bytes, at: int, mask: int) -> tuple[int, int]:
    """Return an integer of HPACK and the position after it. Raises IndexError."""
    number = block[at] & mask
    if number < mask:
        return number, at + 1
    for count, byte in enumerate(block[at + 1 : at + 5]):
        number += (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return number, at + count + 2
    raise IndexError("the integer has no end")
