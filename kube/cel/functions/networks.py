"""The CEL IP and CIDR libraries: `cidr('10.0.0.0/8').containsIP('10.1.2.3')`."""

import re
from collections.abc import Callable
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv6Address,
    IPv6Interface,
    ip_address,
    ip_interface,
)  # fmt: skip

from podling.kube.cel.functions.function import Function, OpaqueType, method

Address = IPv4Address | IPv6Address
Interface = IPv4Interface | IPv6Interface

_PREFIX_LENGTH = re.compile(r"0|[1-9][0-9]{0,2}", re.ASCII)
_BROADCAST = IPv4Address("255.255.255.255")


def parse_address(text: str) -> Address:
    """Parse an IP address. Raises ValueError, also for zones and IPv4-mapped IPv6 addresses."""
    if "%" in text:
        raise ValueError(f'IP address "{text}" with zone value is not allowed')
    try:
        address = ip_address(text)
    except ValueError:
        raise ValueError(
            f'IP Address "{text}" parse error during conversion from string: '
            f'ParseAddr("{text}"): unable to parse IP'
        ) from None
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise ValueError(f'IPv4-mapped IPv6 address "{text}" is not allowed')
    return address


def parse_network(text: str) -> Interface:
    """Parse an address with a prefix length, keeping the host bits. Raises ValueError."""
    address, slash, length = text.partition("/")
    prefix = "network address parse error during conversion from string"
    if not slash or _PREFIX_LENGTH.fullmatch(length) is None:
        raise ValueError(f'{prefix}: netip.ParsePrefix("{text}"): no valid prefix length')
    try:
        return ip_interface(f"{parse_address(address)}/{length}")
    except ValueError as error:
        raise ValueError(f"{prefix}: {error}") from None


def _parses(parse: Callable[[str], object], text: str) -> bool:
    try:
        parse(text)
    except ValueError:
        return False
    return True


def _is_link_local_multicast(address: Address) -> bool:
    packed = address.packed
    if isinstance(address, IPv4Address):
        return packed[:3] == b"\xe0\x00\x00"
    return packed[0] == 0xFF and packed[1] & 0x0F == 0x02


def _is_global_unicast(address: Address) -> bool:
    return not (
        address == _BROADCAST
        or address.is_unspecified
        or address.is_loopback
        or address.is_multicast
        or address.is_link_local
    )


def _contains(network: Interface, address: Address) -> bool:
    return address.version == network.version and address in network.network


def _contains_network(network: Interface, other: Interface) -> bool:
    return _contains(network, other.ip) and network.network.prefixlen <= other.network.prefixlen


def _masked(network: Interface) -> Interface:
    return ip_interface(str(network.network))


IP = OpaqueType("net.IP", dump=str, load=ip_address)
CIDR = OpaqueType("net.CIDR", dump=str, load=ip_interface)
_I, _C = IP.name, CIDR.name

FUNCTIONS = (
    Function("ip", ("string",), _I, parse_address),
    Function("isIP", ("string",), "bool", lambda text: _parses(parse_address, text)),
    Function("ip.isCanonical", ("string",), "bool", lambda text: str(parse_address(text)) == text),
    Function("string", (_I,), "string", str),
    method(_I, "family", (), "int", lambda address: address.version),
    method(_I, "isUnspecified", (), "bool", lambda address: address.is_unspecified),
    method(_I, "isLoopback", (), "bool", lambda address: address.is_loopback),
    method(_I, "isLinkLocalUnicast", (), "bool", lambda address: address.is_link_local),
    method(_I, "isLinkLocalMulticast", (), "bool", _is_link_local_multicast),
    method(_I, "isGlobalUnicast", (), "bool", _is_global_unicast),
    Function("cidr", ("string",), _C, parse_network),
    Function("isCIDR", ("string",), "bool", lambda text: _parses(parse_network, text)),
    Function("string", (_C,), "string", str),
    method(_C, "ip", (), _I, lambda network: network.ip),
    method(_C, "masked", (), _C, _masked),
    method(_C, "prefixLength", (), "int", lambda network: network.network.prefixlen),
    method(_C, "containsIP", (_I,), "bool", _contains),
    method(
        _C, "containsIP", ("string",), "bool",
        lambda network, text: _contains(network, parse_address(text)),
    ),
    method(_C, "containsCIDR", (_C,), "bool", _contains_network),
    method(
        _C, "containsCIDR", ("string",), "bool",
        lambda network, text: _contains_network(network, parse_network(text)),
    ),
)  # fmt: skip
