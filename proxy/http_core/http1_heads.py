"""Prepares a client's bytes for llhttp, which refuses some request lines that nginx passes. Pure.

llhttp knows a fixed list of methods, and no bytes beyond ASCII in a target. It gets a stand-in for
such a line. That happens only where llhttp itself has said that a message is over, so it remains
the only judge of where a request ends.
"""

import re

from podling.proxy.http_core import limits
from podling.proxy.http_core.routing import Refused

_USUAL_LINE = re.compile(rb"(?:GET|POST|PUT|HEAD|DELETE|PATCH) /[\x21-\x7e]* HTTP/1\.[01]\r\n")
_LINE = re.compile(
    rb"([A-Z][A-Z0-9_-]*) +((?:[/*]|(?i:https?://))[^\x00-\x20\x7f]*) +(HTTP/1\.[01]) *(\r?)\n"
)
_END_OF_HEAD = re.compile(rb"\n\r?\n")
_EMPTY_LINE = re.compile(rb"\n\r\n")
_BLANK = re.compile(rb"[\r\n]+")
_LINE_END = re.compile(rb"\r?\n")


class Heads:
    """Cuts the input into pieces, such that every request begins a piece."""

    def __init__(self) -> None:
        self.between = True
        """Whether the parser is between two requests. Its owner sets this when one ends."""
        self.body_left = 0
        """The bytes still to come of a body with a length. Its owner sets this."""
        self.replaced: tuple[bytes, bytes] | None = None
        """The method and target for which the parser has got a stand-in. Its owner takes this."""
        self.held = bytearray()
        """The beginning of a head whose end has not arrived."""

    def cut(self, data: bytes, start: int) -> tuple[bytes, int]:
        """Return what the parser gets next from `data[start:]`, and where the rest begins."""
        if self.between:
            if self.held or not _USUAL_LINE.match(data, start):
                return self._unusual(data, start)
            self.between = False
            end = data.find(b"\r\n\r\n", start) + 4
            end = end if end > 3 else len(data)
        elif self.body_left > 0:
            end = start + self.body_left
        else:
            # A head and a chunked body end with an empty line, which earlier input may have begun.
            found = _LINE_END.match(data) if start == 0 else None
            found = found or _EMPTY_LINE.search(data, max(0, start - 1))
            end = found.end() if found else len(data)
        return data[start:end], end

    def _unusual(self, data: bytes, start: int) -> tuple[bytes, int]:
        """Collect a whole head, and replace its first line. Raises Refused."""
        held = self.held
        if not held and (blank := _BLANK.match(data, start)):
            start = blank.end()
        before = len(held)
        held += data[start : start + limits.HEAD_BYTES]
        found = _END_OF_HEAD.search(held, max(0, before - 2))
        has_bad_line = held.find(b"\n") >= before and not _LINE.match(held)
        if found is None and not has_bad_line and (not held or held[:1].isupper()):
            if len(held) >= limits.HEAD_BYTES:
                raise Refused(431, "the headers are too large")
            return b"", len(data)
        head = bytes(held[: found.end()] if found else held)
        held.clear()
        self.between = False
        return self._with_stand_in(head), start + len(head) - before

    def _with_stand_in(self, head: bytes) -> bytes:
        line = _LINE.match(head)
        if line is None:
            return head  # The parser says what is wrong with it.
        self.replaced = line[1], line[2]
        headers = head[line.end() :]
        if not line[4]:  # Only a client that ends its first line with a bare LF may do so later.
            headers = _LINE_END.sub(b"\r\n", headers)
        return b"POST / %b\r\n%b" % (line[3], headers)
