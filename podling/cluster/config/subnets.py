"""Checks the ranges that pods and Services have outside their cluster's network. Pure."""

from ipaddress import IPv4Network

ALLOWED = (
    "10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15",
)  # fmt: skip
"""Other ranges would hide hosts of the internet from the machine."""
POD_PREFIX = 18
"""A wider range has more addresses than the nodes of one machine can use."""


def of_pods(text: str) -> IPv4Network | None:
    """Return the part of --pod-subnet that nodes use, if it is given. Raises ValueError."""
    if not text:
        return None
    subnet = _parse(text, 8, 24)
    return IPv4Network((subnet[0], max(subnet.prefixlen, POD_PREFIX)))


def of_services(text: str) -> IPv4Network | None:
    """Return the range of --service-subnet, if it is given. Raises ValueError."""
    return _parse(text, 12, 28) if text else None


def given(pods: str, services: str) -> list[IPv4Network]:
    """Return those of the two ranges that are given. Raises ValueError."""
    found = [each for each in (of_pods(pods), of_services(services)) if each]
    if len(found) == 2 and found[0].overlaps(found[1]):
        raise ValueError(f"the subnets {pods} and {services} overlap")
    return found


def node_prefix(max_pods: int) -> int:
    """Return the prefix length of the range that a node needs for so many pods."""
    return min(24, 32 - (max_pods + 2).bit_length())


def ipv4(text: str) -> IPv4Network:
    try:
        return IPv4Network(text, strict=False)
    except ValueError:
        raise ValueError(f"{text} is not one IPv4 range") from None


def _parse(text: str, widest: int, narrowest: int) -> IPv4Network:
    subnet = ipv4(text)
    if not widest <= subnet.prefixlen <= narrowest:
        raise ValueError(f"{text} must have a size from /{widest} to /{narrowest}")
    if not any(subnet.subnet_of(IPv4Network(each)) for each in ALLOWED):
        raise ValueError(f"{text} must be within one of {', '.join(ALLOWED)}")
    return subnet
