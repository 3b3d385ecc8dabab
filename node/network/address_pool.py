"""Allocates pod IPs from a node's pod CIDR. Pure."""

from ipaddress import IPv4Address, IPv4Interface, IPv4Network


class NetworkError(Exception):
    """A pod cannot be attached, or a range cannot be used; the text says why."""


class AddressPool:
    """Allocates pod IPs round-robin, so that a freed address is not reused at once.

    The first address of the range is the network address, the second the node's own, and the last
    the broadcast address, so a /24 holds 253 pods.
    """

    def __init__(self) -> None:
        self.range: IPv4Network | None = None
        self.held: dict[str, IPv4Address] = {}
        """The allocated addresses, by sandbox ID."""
        self._last: IPv4Address | None = None

    def allocate(self, sandbox_id: str, preferred: IPv4Address | None = None) -> IPv4Interface:
        """Allocate an address to a sandbox. Raises NetworkError."""
        assert self.range is not None
        used, usable = set(self.held.values()), self.range.num_addresses - 3
        if preferred and preferred not in used and self.range[2] <= preferred < self.range[-1]:
            self.held[sandbox_id] = preferred
            return IPv4Interface((preferred, self.range.prefixlen))
        last = int(self._last or max(used, default=self.range[1])) - int(self.range[2])
        for step in range(1, usable + 1):
            address = self.range[2 + (last + step) % usable]
            if address not in used:
                self._last = self.held[sandbox_id] = address
                return IPv4Interface((address, self.range.prefixlen))
        raise NetworkError(f"all {usable} pod addresses of {self.range} are in use")


def parse_range(cidr: str, within: IPv4Network) -> IPv4Network:
    """Parse an IPv4 pod CIDR that must lie inside `within`. Raises NetworkError."""
    try:
        network = IPv4Network(cidr.strip())
    except ValueError as error:
        raise NetworkError(f"pod address range {cidr!r} is not an IPv4 range: {error}") from None
    if not network.subnet_of(within):
        name = "loopback" if within.is_loopback else "cluster's"
        raise NetworkError(f"pod address range {cidr} is not in the {name} network {within}")
    if network.num_addresses < 8:
        raise NetworkError(f"pod address range {cidr} is too small: the minimum size is /29")
    return network
