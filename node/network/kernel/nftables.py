"""Writes IPv4 nftables tables over netlink, like `nft`. Constants: linux/netfilter/nf_tables.h.

A rule is the concatenation of its matches and statements, each named here as in nft(8).
"""

import socket
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from podling.node.network.kernel import netlink
from podling.node.network.kernel.netlink import Message, attribute, nested

PREROUTING, OUTPUT, POSTROUTING = 0, 3, 4
RAW, FILTER, SRCNAT = -300, 0, 100

_SUBSYSTEM, _BATCH_BEGIN, _BATCH_END = 10, 16, 17
_NEWTABLE, _NEWCHAIN, _NEWRULE, _DELRULE = 0, 3, 6, 8
_OWNER = 2
_VERDICT, _REGISTER, _SECOND_REGISTER = 0, 1, 2
_META_MARK, _META_IIF, _META_L4PROTO = 3, 4, 16
_NETWORK_HEADER, _TRANSPORT_HEADER = 1, 2
_FIB_ADDRTYPE, _FIB_DADDR, _RTN_LOCAL = 3, 2, 2


@dataclass(frozen=True, slots=True)
class Chain:
    """A base chain; its policy is to accept."""

    name: str
    hook: int
    priority: int
    rules: Sequence[bytes]
    type: str = "filter"


def put_table(
    connection: socket.socket, table: str, chains: Sequence[Chain], *, owned: bool
) -> None:
    """Add the table, or replace the rules of these chains of it, in one transaction.

    A table that is `owned` can be changed only through `connection`, and the kernel removes it when
    the last copy of that socket closes (Linux 5.13).
    """
    batch = struct.pack("!xxH", _SUBSYSTEM)
    netlink.request(
        connection,
        f"write the nftables table {table}",
        Message(_BATCH_BEGIN, 0, batch),
        _message(_NEWTABLE, netlink.CREATE, _fields(table, _OWNER if owned else 0)),
        *(message for chain in chains for message in _chain(table, chain)),
        Message(_BATCH_END, 0, batch),
    )


def iif(link: int) -> bytes:
    return _expression("meta", _REGISTER, _META_IIF) + _equals(struct.pack("=I", link))


def saddr(network: IPv4Network) -> bytes:
    return _address(12, network)


def daddr(network: IPv4Network) -> bytes:
    return _address(16, network)


def udp_dport(port: int) -> bytes:
    udp = _expression("meta", _REGISTER, _META_L4PROTO) + _equals(bytes([socket.IPPROTO_UDP]))
    load = _expression("payload", _REGISTER, _TRANSPORT_HEADER, 2, 2)
    return udp + load + _equals(port.to_bytes(2))


def udp_payload_length(length: int) -> bytes:
    """Match a UDP payload length. Use it after `udp_dport`, which checks the protocol."""
    load = _expression("payload", _REGISTER, _TRANSPORT_HEADER, 4, 2)
    return load + _equals((8 + length).to_bytes(2))


def fib_daddr_local() -> bytes:
    load = _expression("fib", _REGISTER, _FIB_ADDRTYPE, _FIB_DADDR)
    return load + _equals(struct.pack("=I", _RTN_LOCAL))


def socket_transparent() -> bytes:
    return _expression("socket", 0, _REGISTER) + _equals(b"\1")


def mark_set(mark: int) -> bytes:
    load = _load(_REGISTER, struct.pack("=I", mark))
    return load + _expression("meta", None, _META_MARK, _REGISTER)


def dup_to(gateway: IPv4Address, link: int) -> bytes:
    load = _load(_REGISTER, gateway.packed) + _load(_SECOND_REGISTER, struct.pack("=I", link))
    return load + _expression("dup", _REGISTER, _SECOND_REGISTER)


def notrack() -> bytes:
    return _expression("notrack")


def reassemble() -> bytes:
    """Return `notrack ct state 0`, which makes the kernel reassemble fragments without tracking."""
    return notrack() + _expression("ct", _REGISTER, 0) + _equals(bytes(4))


def masquerade() -> bytes:
    return _expression("masq")


def accept() -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(1)))


def drop() -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(0)))


def _chain(table: str, chain: Chain) -> Iterator[Message]:
    hook = _fields(chain.hook, chain.priority)
    declared = _fields(table, None, chain.name, hook, None, None, chain.type)
    yield _message(_NEWCHAIN, netlink.CREATE, declared)
    yield _message(_DELRULE, 0, _fields(table, chain.name))
    for rule in chain.rules:
        added = _fields(table, chain.name, None, rule)
        yield _message(_NEWRULE, netlink.CREATE | netlink.APPEND, added)


def _message(kind: int, flags: int, fields: bytes) -> Message:
    return Message(_SUBSYSTEM << 8 | kind, flags, struct.pack("Bxxx", socket.AF_INET) + fields)


def _address(offset: int, network: IPv4Network) -> bytes:
    mask, nothing = attribute(1, network.netmask.packed), attribute(1, bytes(4))
    return (
        _expression("payload", _REGISTER, _NETWORK_HEADER, offset, 4)
        + _expression("bitwise", _REGISTER, _REGISTER, 4, mask, nothing)
        + _equals(network.network_address.packed)
    )


def _equals(value: bytes) -> bytes:
    return _expression("cmp", _REGISTER, 0, attribute(1, value))


def _load(register: int, value: bytes) -> bytes:
    return _expression("immediate", register, attribute(1, value))


def _expression(name: str, *values: int | bytes | None) -> bytes:
    return nested(1, _fields(name, _fields(*values)))


def _fields(*values: int | str | bytes | None) -> bytes:
    """Encode attributes numbered from 1 in the header's order. None is skipped; bytes are
    nested.
    """
    encoded = b""
    for kind, value in enumerate(values, 1):
        if isinstance(value, bytes):
            encoded += nested(kind, value)
        elif value is not None:
            encoded += attribute(
                kind, struct.pack("!i", value) if isinstance(value, int) else value
            )
    return encoded
