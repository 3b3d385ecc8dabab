"""Sets of IP addresses, kept as sorted ranges of numbers. Pure.

An IPv4 address is its own number, and IPv6 addresses follow after the last of them. Negative
numbers are free for things that have no address.
"""

import functools
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

_IPV6 = 1 << 32


def number(address: IPv4Address | IPv6Address) -> int:
    if isinstance(address, IPv4Address):
        return int(address)
    return _IPV6 + int(address) if address.ipv4_mapped is None else int(address.ipv4_mapped)


@functools.lru_cache(maxsize=8192)
def parse(address: str) -> int:
    """Return the number of an address. Raises ValueError."""
    return number(ip_address(address))


@dataclass(frozen=True, slots=True)
class AddressSet:
    """An immutable set of addresses. Equal sets have equal `bounds`."""

    bounds: tuple[int, ...] = ()
    """The start and the exclusive end of each range, in ascending order."""

    @classmethod
    def of(cls, numbers: Iterable[int]) -> "AddressSet":
        return cls.of_ranges((one, one + 1) for one in numbers)

    @classmethod
    def of_networks(cls, *networks: IPv4Network | IPv6Network) -> "AddressSet":
        starts = (int(one[0]) + (_IPV6 if one.version == 6 else 0) for one in networks)
        return cls.of_ranges(
            (start, start + one.num_addresses) for start, one in zip(starts, networks, strict=True)
        )

    @classmethod
    def of_ranges(cls, ranges: Iterable[tuple[int, int]]) -> "AddressSet":
        bounds: list[int] = []
        for start, end in sorted(ranges):
            if bounds and start <= bounds[-1]:
                bounds[-1] = max(bounds[-1], end)
            else:
                bounds += (start, end)
        return cls(tuple(bounds))

    def ranges(self) -> Iterator[tuple[int, int]]:
        return zip(self.bounds[::2], self.bounds[1::2], strict=True)

    def __contains__(self, address: int) -> bool:
        return bool(bisect_right(self.bounds, address) & 1)

    def __bool__(self) -> bool:
        return bool(self.bounds)

    def __or__(self, other: "AddressSet") -> "AddressSet":
        return AddressSet.of_ranges((*self.ranges(), *other.ranges()))

    def __sub__(self, other: "AddressSet") -> "AddressSet":
        bounds: list[int] = []
        for point in sorted({*self.bounds, *other.bounds}):
            if (point in self and point not in other) != bool(len(bounds) & 1):
                bounds.append(point)
        return AddressSet(tuple(bounds))

    def __and__(self, other: "AddressSet") -> "AddressSet":
        return self - (self - other)


EVERYTHING = AddressSet((-_IPV6, _IPV6 + (1 << 128)))
IPV4 = AddressSet((0, _IPV6))
