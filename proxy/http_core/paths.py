"""Normalizes request paths, so that the proxy and the endpoint agree on what is asked for. Pure."""

import re
from urllib.parse import quote_from_bytes

_UNUSUAL = re.compile(rb"[^\x21-\x7e]|[%\\;#]|/[./]")
_FORBIDDEN = re.compile(rb"[\x00-\x20\x7f#]|%(?![0-9A-Fa-f]{2})|%00")
_ESCAPE = re.compile(rb"%[0-9A-Fa-f]{2}")
_UNRESERVED = re.compile(rb"[A-Za-z0-9._~-]")
_SPELLED = re.compile(rb"%[0-9A-Fa-f]{2}|[^\x21-\x7e]")
_STAYS_ENCODED = re.compile(rb"[^\x21-\x7e]|[%/?#\\]")
_SEPARATORS = re.compile(rb"(?:/|\\|%2[Ff]|%5[Cc])+")
_PARAMETERS = re.compile(rb";[^/]*")


def is_plain(path: bytes) -> bool:
    """Whether every server reads this path as it is written."""
    return path[:1] == b"/" and not _UNUSUAL.search(path)


def normalize(path: bytes) -> bytes:
    """Decode needless escapes and resolve `.` and `..` (RFC 3986). Raises ValueError."""
    if path[:1] != b"/" or _FORBIDDEN.search(path):
        raise ValueError("the path is malformed")
    kept: list[bytes] = []
    segments = _ESCAPE.sub(_decode_unreserved, path).split(b"/")[1:]
    for segment in segments:
        if segment == b"..":
            if not kept:
                raise ValueError("the path leads above the root")
            kept.pop()
        elif segment != b".":
            kept.append(segment)
    if segments[-1] in (b".", b".."):
        kept.append(b"")
    return b"/" + b"/".join(kept)


def canonical(path: bytes) -> bytes:
    """Return the spelling in which paths are compared, in which each character has one form.

    Visible ASCII is decoded, unless that would change the path's structure. The rest is encoded.
    """
    return _SPELLED.sub(_spell, path)


def encoded(path: bytes) -> bytes:
    """Return a canonical path in a form that every server accepts."""
    return quote_from_bytes(path, safe="%/!$&'()*+,;=:@").encode()


def lenient(path: bytes) -> bytes:
    """Return a normalized path as the most lenient servers read it. Raises ValueError.

    They take encoded slashes and backslashes for slashes, merge slashes, and drop `;parameters`.
    """
    read = _SEPARATORS.sub(b"/", _PARAMETERS.sub(b"", _SEPARATORS.sub(b"/", path)))
    if not {b".", b".."}.isdisjoint(read.split(b"/")):
        raise ValueError("the path has a disguised dot segment")
    return read


def _decode_unreserved(escape: re.Match[bytes]) -> bytes:
    character = bytes([int(escape[0][1:], 16)])
    return character if _UNRESERVED.match(character) else escape[0]


def _spell(found: re.Match[bytes]) -> bytes:
    character = bytes([int(found[0][1:], 16)]) if len(found[0]) > 1 else found[0]
    return b"%%%02X" % character[0] if _STAYS_ENCODED.match(character) else character
