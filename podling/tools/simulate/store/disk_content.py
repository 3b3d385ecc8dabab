"""The content of one file on a simulated disk: cached, durable and damaged bytes."""

import random

SECTOR = 512
"""The number of bytes that a disk writes atomically."""


class Content:
    """One file's bytes, both in the page cache and on the disk."""

    def __init__(self) -> None:
        self.cached = bytearray()
        self._durable = bytearray()
        self._dirty: set[int] = set()
        """Sectors of `cached` that may differ from `_durable`."""
        self._flipped: dict[int, int] = {}
        """The damage: a mask of flipped bits for each affected byte offset."""

    def read(self, start: int = 0, end: int | None = None) -> bytes:
        """Return the bytes that a reader sees, including flipped bits."""
        data = self.cached[start:end]
        for at, mask in self._flipped.items():
            if start <= at < start + len(data):
                data[at - start] ^= mask
        return bytes(data)

    def read_up_to_damage(self) -> bytes:
        """Return the content with zeros from the first damaged sector onward."""
        if not self._flipped:
            return self.read()
        intact = min(self._flipped) // SECTOR * SECTOR
        return self.read(0, intact).ljust(len(self.cached), b"\0")

    @property
    def written(self) -> int:
        """The length of the content without its trailing zeros."""
        return len(self.cached.rstrip(b"\0"))

    @property
    def is_damaged(self) -> bool:
        return bool(self._flipped)

    def flip(self, offset: int, mask: int) -> None:
        self._flipped[offset] = self._flipped.get(offset, 0) ^ mask

    def mend(self) -> None:
        self._flipped.clear()

    def write(self, offset: int, data: bytes) -> None:
        end = offset + len(data)
        for at in [at for at in self._flipped if offset <= at < end]:
            del self._flipped[at]
        if offset > len(self.cached):
            self._dirty.update(_sectors(len(self.cached), offset))
        self.cached.extend(bytes(max(end - len(self.cached), 0)))
        self.cached[offset:end] = data
        self._dirty.update(_sectors(offset, end))

    def truncate(self, size: int) -> None:
        for bytes_of in (self.cached, self._durable):
            del bytes_of[size:]
        if size > len(self.cached):
            self.write(size, b"")
        self._dirty = {sector for sector in self._dirty if sector * SECTOR < size}
        self._flipped = {at: mask for at, mask in self._flipped.items() if at < size}

    def sync(self, offset: int = 0, end: int | None = None) -> None:
        """Make the sectors from `offset` to `end` durable."""
        end = len(self.cached) if end is None else end
        self._write_back(self._dirty.intersection(_sectors(offset, end)))
        self._durable.extend(bytes(max(end - len(self._durable), 0)))

    def fail_sync(self, rng: random.Random) -> None:
        """Simulate a failed sync: only some dirty sectors reach the disk, but all are marked
        clean.
        """
        self._write_back(self._some_dirty(rng))
        self._dirty.clear()

    def lose(self, rng: random.Random) -> None:
        """Simulate a power loss: keep a random part of the dirty sectors and drop the cache."""
        size = len(self.cached)
        self._write_back(self._some_dirty(rng))
        if rng.random() < 0.3:
            # The size is metadata, and may survive without the bytes.
            self._durable.extend(bytes(max(size - len(self._durable), 0)))
        self.cached = bytearray(self._durable)
        self._dirty.clear()

    def _some_dirty(self, rng: random.Random) -> set[int]:
        """Choose dirty sectors at random: none, all, a prefix, or an arbitrary subset."""
        dirty = sorted(self._dirty)
        match rng.randrange(4):
            case 0:
                return set()
            case 1:
                return set(dirty)
            case 2:
                return set(dirty[: rng.randrange(len(dirty) + 1)])
            case _:
                return {sector for sector in dirty if rng.random() < 0.5}

    def _write_back(self, sectors: set[int]) -> None:
        if not sectors:
            return
        end = min((max(sectors) + 1) * SECTOR, len(self.cached))
        self._durable.extend(bytes(max(end - len(self._durable), 0)))
        for sector in sectors:
            start = sector * SECTOR
            data = self.cached[start : start + SECTOR]
            self._durable[start : start + len(data)] = data
        self._dirty -= sectors


def _sectors(start: int, end: int) -> range:
    return range(start // SECTOR, -(-end // SECTOR))
