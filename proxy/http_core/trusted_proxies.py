"""Finds the client behind the proxies whose `X-Forwarded-` headers are trusted. Pure."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import IPv4Network, IPv6Network, ip_address

from podling.proxy.http_core.messages import Peer, Request

Networks = Sequence[IPv4Network | IPv6Network]
HOPS_MAX = 16
_DEFAULT_PORTS = {b"http": 80, b"ws": 80, b"https": 443, b"wss": 443}
_ADDRESS = re.compile(rb"([\d.]+)(?::\d+)?|\[([\da-f:.]+)\](?::\d+)?|([\da-f:.]+)", re.IGNORECASE)
"""An address, to which some proxies add the client's port."""
_FORWARDED_FOR = re.compile(rb'\bfor="?([^";,\s]*)', re.IGNORECASE)


def client(request: Request, peer: Peer, trusted: Networks) -> Peer:
    """Return the client as the outermost trusted proxy saw it, or `peer` if that is not trusted."""
    if not _is_in(peer.address, trusted):
        return peer
    address = peer.address
    hops = 0
    # Each proxy appends to the list, so whatever precedes an untrusted address may be forged.
    for entry in reversed(_entries(request, b"x-forwarded-for")[-HOPS_MAX:]):
        address = _address(entry)
        hops += 1
        if not _is_in(address, trusted):
            break
    host = _outermost(request, b"x-forwarded-host", hops)
    default = _DEFAULT_PORTS.get(_outermost(request, b"x-forwarded-proto", hops).lower(), 0)
    port = _port(_outermost(request, b"x-forwarded-port", hops))
    if default and not port:
        port = _port((host or request.authority).rpartition(b":")[2]) or default
    tls = default == _DEFAULT_PORTS[b"https"] if default else peer.tls
    return replace(peer, address=address, tls=tls, outer_host=host, outer_port=port)


def claimed(request: Request) -> Iterator[str]:
    """Yield every address that a request's headers name as its client, whoever has written them."""
    listed = *_entries(request, b"x-forwarded-for"), *_entries(request, b"x-real-ip")
    return map(_address, {*listed, *_FORWARDED_FOR.findall(request.header(b"forwarded") or b"")})


def _is_in(address: str, networks: Networks) -> bool:
    parsed = ip_address(address)
    return any(parsed in each for each in networks)


def _entries(request: Request, name: bytes) -> list[bytes]:
    value = request.header(name)
    return [each.strip() for each in value.split(b",")] if value else []


def _outermost(request: Request, name: bytes, hops: int) -> bytes:
    """Return the earliest entry that one of so many trusted proxies can have written."""
    return next(iter(_entries(request, name)[-max(hops, 1) :]), b"")


def _address(entry: bytes) -> str:
    """An unreadable entry becomes 0.0.0.0, since the proxy's address may be on an allowlist."""
    found = _ADDRESS.fullmatch(entry)
    try:
        parsed = ip_address(b"".join(found.groups(b"")).decode() if found else "")
    except ValueError:
        return "0.0.0.0"
    return str(getattr(parsed, "ipv4_mapped", None) or parsed)


def _port(text: bytes) -> int:
    return int(text) if re.fullmatch(rb"\d{1,5}", text) and int(text) < 65536 else 0
