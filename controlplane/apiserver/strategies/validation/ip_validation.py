"""Parses and validates IP addresses and CIDRs as Kubernetes does.

Older fields accept any unambiguous spelling, with a warning; newer ones accept only the canonical
spelling. Source: apimachinery's `util/validation/ip.go`, including its texts.
"""

import re
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from podling.controlplane.apiserver.strategies.validation.rules import recent
from podling.controlplane.apiserver.strategies.validation.value_rules import text
from podling.kube.objects.errors import FieldError

_OCTET = "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_CANONICAL_IPV4 = re.compile(rf"{_OCTET}(?:\.{_OCTET}){{3}}")
"""Matches canonical IPv4 addresses, the common case, ten times faster than parsing."""
_SPECIAL = ("0.", "169.254.", "224.0.0.")
_NO_ADDRESS = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
_NO_NETWORK = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"


def is_ordinary_ipv4(value: str, *, allow_loopback: bool) -> bool:
    """Whether this is surely a valid address for an endpoint, found without parsing it.

    Each change of one endpoint validates all the others of its Service again.
    """
    special = _SPECIAL if allow_loopback else (*_SPECIAL, "127.")
    return _CANONICAL_IPV4.fullmatch(value) is not None and not value.startswith(special)


def parse_address(value: str) -> IPv4Address | IPv6Address | None:
    """The parsed address, its parts read as decimal numbers even with leading zeros."""
    if "%" in value:
        return None
    try:
        return ip_address(_without_zeros(value))
    except ValueError:
        return None


def parse_network(value: str) -> IPv4Network | IPv6Network | None:
    """The network that a CIDR value lies in."""
    address, _, bits = value.partition("/")
    if not (bits.isascii() and bits.isdecimal()) or "%" in address:
        return None
    try:
        return ip_network(f"{_without_zeros(address)}/{int(bits)}", strict=False)
    except ValueError:
        return None


def address_errors(value: str) -> list[str]:
    """Return the errors in an IP address that is invalid or ambiguous."""
    if _CANONICAL_IPV4.fullmatch(value):
        return []
    found = parse_address(value)
    if found is None:
        return [_NO_ADDRESS]
    if _without_zeros(value) != value:
        return ["must not have leading 0s"]
    if _is_mapped(found):
        return ["must not be an IPv4-mapped IPv6 address"]
    return []


def canonical_address_errors(value: str) -> list[str]:
    """Like `address_errors`, but also require the canonical spelling of RFC 5952."""
    return address_errors(value) or _spelling_errors(value, parse_address(value))


def network_errors(value: str) -> list[str]:
    """Return the errors in a CIDR that is invalid or ambiguous."""
    found = parse_network(value)
    if found is None:
        return [_NO_NETWORK]
    written, _, bits = value.partition("/")
    if _without_zeros(written) != written or str(int(bits)) != bits:
        return ["must not have leading 0s in IP or prefix length"]
    if _is_mapped(found.network_address):
        return ["must not have an IPv4-mapped IPv6 address"]
    if parse_address(written) != found.network_address:
        return ["must not have bits set beyond the prefix length"]
    return []


def canonical_network_errors(value: str) -> list[str]:
    return network_errors(value) or _spelling_errors(value, parse_network(value))


def _spelling_errors(value: str, found: object) -> list[str]:
    return [] if value == str(found) else [f'must be in canonical form ("{found}")']


address = text(address_errors)
network = text(network_errors)
canonical_network = text(canonical_network_errors)


def endpoint_address(value: str, path: str, *, allow_loopback: bool = False) -> list[FieldError]:
    """Validate an address that is to receive the traffic of a Service."""
    if is_ordinary_ipv4(value, allow_loopback=allow_loopback):
        return []
    errors, found = address(value, path), parse_address(value)
    if errors or found is None:
        return errors
    if found.is_unspecified:
        detail = f"may not be unspecified ({value})"
    elif found.is_loopback and not allow_loopback:
        detail = "may not be in the loopback range (127.0.0.0/8, ::1/128)"
    elif found.is_link_local:
        detail = "may not be in the link-local range (169.254.0.0/16, fe80::/10)"
    elif re.match(r"224\.0\.0\.|ff.2:", str(found)):
        detail = "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"
        return recent([FieldError.invalid(path, value, detail)])
    else:
        return []
    return [FieldError.invalid(path, value, detail)]


def address_warnings(value: str, path: str) -> list[str]:
    """The warnings about an address that `address` accepts."""
    if ":" not in value or (shown := str(parse_address(value))) == value:
        return []
    return [f'{path}: IPv6 address "{value}" should be in RFC 5952 canonical format ("{shown}")']


def network_warnings(value: str, path: str) -> list[str]:
    """The warnings about a CIDR value that `network` accepts."""
    if ":" not in value or (shown := str(parse_network(value))) == value:
        return []
    return [f'{path}: IPv6 CIDR value "{value}" should be in RFC 5952 canonical format ("{shown}")']


def _is_mapped(found: IPv4Address | IPv6Address) -> bool:
    return isinstance(found, IPv6Address) and found.ipv4_mapped is not None


def _without_zeros(value: str) -> str:
    """Remove the leading zeros from each number of an IPv4 address."""
    if ":" in value:
        return value
    return ".".join(
        part.lstrip("0") or "0" if part.isdecimal() else part for part in value.split(".")
    )
