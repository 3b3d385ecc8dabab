"""Encodes JSON that is going to be kept in memory. Pure."""

import orjson


def dumps(value: object, option: int | None = None) -> bytes:
    """Return what `orjson.dumps` does, in a buffer of exactly its length.

    orjson's own result stays in the buffer that it was written to, which has at least 4 KiB and
    up to 13 times the length of the text. `len` does not show that, so a cache or a queue of such
    results takes many times the memory that it counts.
    """
    return bytes(memoryview(orjson.dumps(value, option=option)))
