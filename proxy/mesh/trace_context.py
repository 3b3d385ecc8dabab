"""Reads and writes the header `traceparent` of W3C Trace Context. Pure."""

import re
from typing import NamedTuple

HEADER = b"traceparent"
_FORMAT = re.compile(rb"(?!ff)([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?")


class TraceContext(NamedTuple):
    trace_id: bytes
    span_id: bytes
    flags: int

    @property
    def sampled(self) -> bool:
        return bool(self.flags & 1)

    def header(self) -> bytes:
        return f"00-{self.trace_id.hex()}-{self.span_id.hex()}-{self.flags & 3:02x}".encode()


def parse(value: bytes | None) -> TraceContext | None:
    """Return the context in a header; None if it is absent or invalid."""
    found = _FORMAT.fullmatch(value or b"")
    if found is None or (found[1] == b"00" and found[5]):
        return None
    trace_id, span_id = (bytes.fromhex(found[group].decode()) for group in (2, 3))
    valid = any(trace_id) and any(span_id)
    return TraceContext(trace_id, span_id, int(found[4], 16)) if valid else None
