"""Parses the lines of a CRI log file, and selects those that a request wants. Pure.

Each line is one record. `P` marks a partial line, and `F` the final part of one:

    2026-01-31T12:00:00.123456789Z stdout F hello
    2026-01-31T12:00:01.000000001Z stderr P a very long
    2026-01-31T12:00:01.000000002Z stderr F  line

Source: Kubernetes design proposal "CRI: Log management for container stdout and stderr streams".
"""

import math
from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The query of a log request."""

    follow: bool = False
    timestamps: bool = False
    previous: bool = False
    tail_lines: int | None = None
    limit_bytes: int | None = None
    since: float | None = None
    """The Unix time before which lines are left out."""


class LogFilter:
    """Converts log records into output text, applying the time, timestamp and size options."""

    def __init__(self, options: LogOptions) -> None:
        self._timestamps = options.timestamps
        self._left = options.limit_bytes
        self._since = options.since
        self._line_begins = True

    @property
    def full(self) -> bool:
        """Whether `limitBytes` has been reached."""
        return self._left is not None and self._left <= 0

    def text_of(self, record: bytes) -> bytes:
        """Return the output for one record (given without its newline), or nothing if it is
        filtered.
        """
        stamp, tag, text = parse(record)
        if self._since is not None and _unix_time(stamp) < self._since:
            return b""
        if self._timestamps and self._line_begins:
            text = stamp + b" " + text
        self._line_begins = tag != b"P"
        if self._line_begins:
            text += b"\n"
        if self._left is not None:
            text = text[: self._left]
            self._left -= len(text)
        return text


def parse(record: bytes) -> tuple[bytes, bytes, bytes]:
    """Split a record into (timestamp, `P` or `F`, text). A malformed one is text without a time."""
    parts = record.split(b" ", 3)
    if len(parts) == 4 and parts[1] in (b"stdout", b"stderr") and parts[2][:1] in (b"P", b"F"):
        return parts[0], parts[2][:1], parts[3]
    if len(parts) == 3 and parts[1] in (b"stdout", b"stderr"):
        return parts[0], parts[2][:1], b""
    return b"", b"F", record


def split(data: bytes) -> tuple[list[bytes], bytes]:
    """Split data into complete records, and the beginning of one that is still being written."""
    *records, rest = data.split(b"\n")
    return records, rest


def _unix_time(stamp: bytes) -> float:
    """Parse a timestamp, which containerd writes in local time. A malformed one is the oldest."""
    try:
        return datetime.fromisoformat(stamp.decode()).timestamp()
    except ValueError:
        return -math.inf
