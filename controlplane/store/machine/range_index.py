"""Finds the key ranges that contain a key, without looking at all of them."""

from bisect import bisect_right, insort

from podling.controlplane.store.requests import NO_END

Range = tuple[bytes, bytes]
"""A first key and an end, which may be `NO_END`."""

BLOCK = 128
"""The number of ranges at which a block is split."""


class _Block:
    """Some neighboring ranges in order, at least one, and the furthest `end` among them."""

    def __init__(self, ranges: list[Range]) -> None:
        self.ranges = ranges
        ends = [end for _, end in ranges]
        self.end = NO_END if NO_END in ends else max(ends)


class RangeIndex:
    """A sorted set of ranges in blocks. A search skips the blocks that end before its key."""

    def __init__(self) -> None:
        self._blocks: list[_Block] = []

    def add(self, new: Range) -> None:
        at = self._block_of(new)
        ranges = self._blocks[at].ranges if self._blocks else []
        insort(ranges, new)
        parts = [ranges] if len(ranges) < BLOCK else [ranges[: BLOCK // 2], ranges[BLOCK // 2 :]]
        self._blocks[at : at + 1] = map(_Block, parts)

    def remove(self, old: Range) -> None:
        at = self._block_of(old)
        ranges = self._blocks[at].ranges
        ranges.remove(old)
        self._blocks[at : at + 1] = [_Block(ranges)] if ranges else []

    def containing(self, key: bytes) -> list[Range]:
        found: list[Range] = []
        for block in self._blocks:
            if key < block.end or block.end == NO_END:
                for start, end in block.ranges:
                    if key < start:
                        return found
                    if key < end or end == NO_END:
                        found.append((start, end))
        return found

    def _block_of(self, wanted: Range) -> int:
        return max(bisect_right(self._blocks, wanted, key=lambda block: block.ranges[0]) - 1, 0)
