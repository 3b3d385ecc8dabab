"""Concurrent reads of the same thing, made as one without making any of them stale."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field
from typing import Generic, TypeVar

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


@dataclass(slots=True)
class _Readers(Generic[V]):
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    count: int = 0
    begun: int = 0
    """Reads so far."""
    last: tuple[int, V] | None = None
    """The number of the last one that succeeded, and its result."""


class SharedReads(Generic[K, V]):
    """One read of a key at a time; all who arrive during it share the next."""

    def __init__(self, read: Callable[[K], Awaitable[V]]) -> None:
        self._read = read
        self._readers: dict[K, _Readers[V]] = {}

    async def get(self, key: K) -> V:
        """The result of a read that began after this call; not to be changed. Raises its errors."""
        readers = self._readers.setdefault(key, _Readers())
        too_early = readers.begun
        readers.count += 1
        try:
            async with readers.lock:
                if readers.last is None or readers.last[0] <= too_early:
                    readers.begun += 1
                    readers.last = readers.begun, await self._read(key)
                return readers.last[1]
        finally:
            readers.count -= 1
            if not readers.count:
                del self._readers[key]
