"""Normalizes request paths, so that the proxy and the endpoint agree on what is asked for. Pure."""

import re

_UNUSUAL = re.compile(rb"[^\x21-\x7e]|[%\\;#]|/[./]")
_FORBIDDEN = re.compile(rb"[\x00-\x20\x7f#]|%(?![0-9A-Fa-f]{2})|%00")
_ESCAPE = re.compile(rb"%[0-9A-Fa-f]{2}")
_UNRESERVED = re.compile(rb"[A-Za-z0-9._~-]")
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
