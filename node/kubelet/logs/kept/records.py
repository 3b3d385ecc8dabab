"""Finds the lines in a block of CRI log records that have a search text. Pure."""

import re
from collections.abc import Iterator
from typing import Final

from podling.node.kubelet.logs import log_lines

STAMP: Final = rb"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z"
"""The pattern of the times that Podling's runtime writes."""
_RECORD: Final = re.compile(rb"(" + STAMP + rb") (stdout|stderr) ([FP]) (.*)", re.DOTALL)

type Found = tuple[bytes, bytes, bytes]
"""The time, stream and text of a line."""


def has_partials(data: bytes) -> bool:
    return b"out P " in data or b"err P " in data


def lines(data: bytes, search: bytes, first: bytes, *, may_have_partials: bool) -> list[Found]:
    """Return the lines that have `search`. A long line has the time of its first piece.

    A damaged record is returned as text, with the time of the one before it, or else `first`.
    """
    if search and not (may_have_partials and has_partials(data)):
        records = [*_around(data, search)]
    else:
        records, rest = log_lines.split(data)
        records += [rest] if rest else []
    found: list[Found] = []
    begun: dict[bytes, tuple[bytes, list[bytes]]] = {}
    time = first
    for record in records:
        if not (parts := _RECORD.match(record)):
            found.append((time, b"", record.strip(b"\0")))
            continue
        time, stream, tag, text = parts.groups()
        if tag == b"P":
            begun.setdefault(stream, (time, []))[1].append(text)
        elif stream in begun:
            began, pieces = begun.pop(stream)
            found.append((began, stream, b"".join([*pieces, text])))
        else:
            found.append((time, stream, text))
    found += [(began, stream, b"".join(pieces)) for stream, (began, pieces) in begun.items()]
    return [each for each in found if search in each[2]] if search else found


def _around(data: bytes, search: bytes) -> Iterator[bytes]:
    end = 0
    while (at := data.find(search, end)) >= 0:
        end = data.find(b"\n", at) + 1 or len(data) + 1
        yield data[data.rfind(b"\n", 0, at) + 1 : end - 1]
