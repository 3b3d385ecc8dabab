"""The bytes of a snapshot as a stream that can break."""

from collections.abc import AsyncIterator


class Broken(Exception):
    """The stream broke."""


async def stream(data: bytes, *, breaks: bool = False) -> AsyncIterator[bytes]:
    for start in range(0, len(data), 700):
        yield data[start : start + 700]
    if breaks:
        raise Broken
