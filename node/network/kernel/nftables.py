"""Writes nftables tables over netlink, like `nft`. Constants: linux/netfilter/nf_tables.h.

A rule is the concatenation of its matches and statements, each named here as in nft(8).
"""

import functools
import itertools
import socket
import struct
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from podling.firewall.address_sets import IPV4, AddressSet
from podling.node.network.kernel import netlink
from podling.node.network.kernel.netlink import Message, attribute, nested

PREROUTING, INPUT, FORWARD, OUTPUT, POSTROUTING = range(5)
RAW, DSTNAT, FILTER, SRCNAT = -300, -100, 0, 100
IP, BRIDGE = 2, 7

_SUBSYSTEM, _BATCH_BEGIN, _BATCH_END = 10, 16, 17
_NEWTABLE, _GETTABLE, _DELTABLE, _NEWCHAIN, _NEWRULE, _DELRULE = 0, 1, 2, 3, 6, 8
_GETCHAIN, _DELCHAIN, _NEWSET, _GETSET, _DELSET, _NEWSETELEM = 4, 5, 9, 10, 11, 12
_OWNER = 2
_VERDICT, _REGISTER, _SECOND_REGISTER = 0, 1, 2
_SECOND_WORD, _THIRD_WORD = 9, 10
"""The parts of `_REGISTER` that follow its first four bytes, for keys with several fields."""
_META_PROTOCOL, _META_MARK, _META_IIF, _META_IIFNAME, _META_L4PROTO = 1, 3, 4, 6, 16
_NETWORK_HEADER, _TRANSPORT_HEADER = 1, 2
_SADDR, _DADDR = 12, 16
_FIB_ADDRTYPE, _FIB_SADDR, _FIB_DADDR, _RTN_LOCAL = 3, 1, 2, 2
_CT_STATE, _CT_ZONE, _ESTABLISHED_OR_RELATED = 0, 17, 2 | 4
_CT_DIRECTION, _CT_STATUS, _CT_MARK, _STATUS_DNAT = 1, 2, 3, 32
_DNAT, _UPDATE = 1, 1
_JUMP, _GOTO, _RETURN = -3, -4, -5
_EQUAL, _NOT_EQUAL = 0, 1
_SYN, _ACK = 0x02, 0x10
_ANONYMOUS_AND_CONSTANT, _INTERVALS, _INTERVAL_END = 1 | 2, 4, 1
_MAP, _EXPIRING_AND_DYNAMIC = 8, 16 | 32
_IPV4_TYPE, _IFNAME_TYPE, _IFNAME_SIZE = 7, 41, 16
_PROTOCOL_TYPE, _PORT_TYPE, _VERDICT_TYPE = 12, 13, -256
_SET_NAME = "__set%d"
_ELEMENTS_PER_MESSAGE = 500
"""Limits the size of a message, because the length field of a netlink attribute has 16 bits."""


@dataclass(frozen=True, slots=True)
class Chain:
    """A base chain, whose policy is to accept; or, without a hook, a chain to jump to."""

    name: str
    hook: int | None
    priority: int
    rules: Sequence[bytes]
    type: str = "filter"


class Sets:
    """Builds matches against one table's anonymous sets. Use each match in exactly one rule."""

    def __init__(self, first_id: int = 0) -> None:
        """Number the sets from `first_id`. Their IDs must be unique within a transaction."""
        self.next_id = self._first_id = first_id
        self._sets: list[tuple[int, int, int, list[bytes]]] = []
        """The flags, key type, key length and elements of each set."""

    def saddr(self, addresses: AddressSet) -> bytes:
        return self._addresses(_SADDR, addresses)

    def daddr(self, addresses: AddressSet) -> bytes:
        return self._addresses(_DADDR, addresses)

    def iifname_and_saddr(self, pairs: Iterable[tuple[str, str]]) -> bytes:
        keys = (
            name.encode().ljust(_IFNAME_SIZE, b"\0") + socket.inet_aton(ip) for name, ip in pairs
        )
        load = _expression("meta", _REGISTER, _META_IIFNAME)
        load += _expression("payload", _SECOND_REGISTER, _NETWORK_HEADER, _SADDR, 4)
        elements = [nested(1, _fields(attribute(1, key))) for key in keys]
        return load + self._lookup(0, _IFNAME_TYPE << 6 | _IPV4_TYPE, _IFNAME_SIZE + 4, elements)

    def to_itself(self, addresses: Iterable[str]) -> bytes:
        """Match the packets that one of these addresses sends to itself."""
        load = _expression("payload", _REGISTER, _NETWORK_HEADER, _SADDR, 4)
        load += _expression("payload", _SECOND_WORD, _NETWORK_HEADER, _DADDR, 4)
        elements = [nested(1, _fields(attribute(1, socket.inet_aton(ip) * 2))) for ip in addresses]
        return load + self._lookup(0, _IPV4_TYPE << 6 | _IPV4_TYPE, 8, elements)

    def goto_by_destination(self, chains: Mapping[tuple[str, int, int], str]) -> bytes:
        """Return `ip daddr . meta l4proto . th dport vmap { KEY : goto CHAIN }`."""
        load = _expression("payload", _REGISTER, _NETWORK_HEADER, _DADDR, 4)
        load += _expression("meta", _SECOND_WORD, _META_L4PROTO)
        load += _expression("payload", _THIRD_WORD, _TRANSPORT_HEADER, 2, 2)
        elements = []
        for (address, protocol, port), chain in chains.items():
            key = attribute(1, struct.pack("!4sB3xH2x", socket.inet_aton(address), protocol, port))
            elements.append(nested(1, _fields(key, _fields(None, _fields(_GOTO, chain)))))
        key_type = _IPV4_TYPE << 12 | _PROTOCOL_TYPE << 6 | _PORT_TYPE
        return load + self._lookup(_MAP, key_type, 12, elements)

    def messages(self, family: int, table: str) -> Iterator[Message]:
        for number, (flags, key_type, length, elements) in enumerate(self._sets, self._first_id):
            values = _VERDICT_TYPE if flags & _MAP else None
            unused = (None,) * 3
            declared = _fields(table, _SET_NAME, flags, key_type, length, values, *unused, number)
            yield _message(family, _NEWSET, netlink.CREATE, declared)
            for at in range(0, len(elements), _ELEMENTS_PER_MESSAGE):
                some = b"".join(elements[at : at + _ELEMENTS_PER_MESSAGE])
                added = _fields(table, _SET_NAME, some, number)
                yield _message(family, _NEWSETELEM, netlink.CREATE, added)

    def _addresses(self, offset: int, addresses: AddressSet) -> bytes:
        if addresses == IPV4:
            return b""
        load, bounds = (
            _expression("payload", _REGISTER, _NETWORK_HEADER, offset, 4),
            addresses.bounds,
        )
        if len(bounds) == 2:
            return load + _between(bounds[0].to_bytes(4), (bounds[1] - 1).to_bytes(4))
        # An interval that includes 255.255.255.255 has no end element.
        ends = zip(filter(IPV4.__contains__, bounds), itertools.cycle((False, True)))
        elements = list(itertools.starmap(_interval_boundary, ends))
        return load + self._lookup(_INTERVALS, _IPV4_TYPE, 4, elements)

    def _lookup(self, flags: int, key_type: int, length: int, elements: list[bytes]) -> bytes:
        self._sets.append((_ANONYMOUS_AND_CONSTANT | flags, key_type, length, elements))
        self.next_id += 1
        result = _VERDICT if flags & _MAP else None
        return _expression("lookup", _SET_NAME, _REGISTER, result, self.next_id - 1)


def put_table(
    connection: socket.socket, name: str, chains: Sequence[Chain], *, owned: bool
) -> None:
    """Add an IPv4 table, or replace the rules of these chains of it, in one transaction.

    A table that is `owned` can be changed only through `connection`, and the kernel removes it when
    the last copy of that socket closes (Linux 5.13).
    """
    commit(
        connection, f"write the nftables table {name}", *table(name, chains, Sets(), owned=owned)
    )


def table(
    name: str, chains: Sequence[Chain], sets: Sets, *, family: int = IP, owned: bool = False
) -> Iterator[Message]:
    """Yield the messages that add or update a table. List a chain before those that jump to it."""
    yield _message(family, _NEWTABLE, netlink.CREATE, _fields(name, _OWNER if owned else 0))
    yield from sets.messages(family, name)
    for chain in chains:
        yield from _chain(family, name, chain)


def expiring_set(table: str, name: str) -> Message:
    """Return the message that adds a set for `update_saddr`, unless it exists."""
    unused = (None,) * 4
    no_id = -1  # The kernel requires an ID, but rules refer to this set by name.
    declared = _fields(table, name, _EXPIRING_AND_DYNAMIC, _IPV4_TYPE, 4, *unused, no_id)
    return _message(IP, _NEWSET, netlink.CREATE, declared)


def prune(connection: socket.socket, table: str, kept: Container[str]) -> None:
    """Delete the chains and named sets of an IPv4 table, except for those with these names."""
    own = _fields(table)
    for get, delete, name_field in ((_GETCHAIN, _DELCHAIN, 3), (_GETSET, _DELSET, 2)):
        deletions = []
        for each in netlink.request(connection, "list rules", _message(IP, get, netlink.DUMP, own)):
            if each.startswith(own, 4):
                name = netlink.attributes(each[4:])[name_field].rstrip(b"\0").decode()
                if name not in kept and not name.startswith("__"):
                    deletions.append(_message(IP, delete, 0, own + attribute(name_field, name)))
        if deletions:  # A listing repeats entries if another process changes the rules meanwhile.
            commit(connection, f"prune the nftables table {table}", *set(deletions))


def delete_tables(
    connection: socket.socket, name: str, families: Iterable[int] = (IP, BRIDGE)
) -> None:
    """Delete the tables with this name in all `families`, provided that the IPv4 table exists."""
    try:
        netlink.request(connection, "find a table", _message(IP, _GETTABLE, 0, _fields(name)))
    except FileNotFoundError:
        return
    deletions = (_message(family, _DELTABLE, 0, _fields(name)) for family in families)
    commit(connection, f"delete the nftables table {name}", *deletions)


def delete_chain(connection: socket.socket, table: str, name: str) -> None:
    """Delete a chain of an IPv4 table with its rules, if it exists."""
    named = _fields(table, None, name)
    # A failed transaction is slow, and a process that shares `connection` could take the reply.
    try:
        with netlink.connect(netlink.NETFILTER) as own:
            netlink.request(own, "find a chain", _message(IP, _GETCHAIN, 0, named))
    except FileNotFoundError:
        return
    commit(connection, f"delete the nftables chain {name}", _message(IP, _DELCHAIN, 0, named))


def commit(connection: socket.socket, what: str, *messages: Message) -> None:
    """Send messages as one transaction. Raises OSError with a text about `what`."""
    batch = struct.pack("!xxH", _SUBSYSTEM)
    begin, end = Message(_BATCH_BEGIN, 0, batch), Message(_BATCH_END, 0, batch)
    netlink.request(connection, what, begin, *messages, end)


def iif(link: int) -> bytes:
    return _expression("meta", _REGISTER, _META_IIF) + _equals(struct.pack("=I", link))


def iifname(name: str) -> bytes:
    load = _expression("meta", _REGISTER, _META_IIFNAME)
    return load + _equals(name.encode().ljust(_IFNAME_SIZE, b"\0"))


def saddr(network: IPv4Network) -> bytes:
    return _address(_SADDR, network)


def daddr(network: IPv4Network) -> bytes:
    return _address(_DADDR, network)


def ether_type(number: int) -> bytes:
    return _expression("meta", _REGISTER, _META_PROTOCOL) + _equals(number.to_bytes(2))


def l4proto(number: int) -> bytes:
    return _expression("meta", _REGISTER, _META_L4PROTO) + _equals(bytes([number]))


def dport(first: int, last: int) -> bytes:
    """Match a range of ports. Use it after `l4proto`."""
    load = _expression("payload", _REGISTER, _TRANSPORT_HEADER, 2, 2)
    return load + _between(first.to_bytes(2), last.to_bytes(2))


def sport(port: int) -> bytes:
    """Match a source port. Use it after `l4proto`."""
    return _expression("payload", _REGISTER, _TRANSPORT_HEADER, 0, 2) + _equals(port.to_bytes(2))


def udp_dport(port: int) -> bytes:
    return l4proto(socket.IPPROTO_UDP) + dport(port, port)


def tcp_not_syn() -> bytes:
    """Return `tcp flags & (syn | ack) != syn`."""
    load = _expression("payload", _REGISTER, _TRANSPORT_HEADER, 13, 1) + _mask(bytes([_SYN | _ACK]))
    return l4proto(socket.IPPROTO_TCP) + load + _equals(bytes([_SYN]), _NOT_EQUAL)


def ct_established_or_related() -> bytes:
    load = _expression("ct", _REGISTER, _CT_STATE) + _mask(
        struct.pack("=I", _ESTABLISHED_OR_RELATED)
    )
    return load + _equals(bytes(4), _NOT_EQUAL)


def ct_original_dnat() -> bytes:
    """Return `ct direction original ct status dnat`."""
    original = _expression("ct", _REGISTER, _CT_DIRECTION) + _equals(bytes(1))
    status = _expression("ct", _REGISTER, _CT_STATUS) + _mask(struct.pack("=I", _STATUS_DNAT))
    return original + status + _equals(bytes(4), _NOT_EQUAL)


def ct_mark_set(mark: int) -> bytes:
    load = _load(_REGISTER, struct.pack("=I", mark))
    return load + _expression("ct", None, _CT_MARK, None, _REGISTER)


def ct_zone_set(zone: int) -> bytes:
    return _load(_REGISTER, struct.pack("=H", zone)) + _expression(
        "ct", None, _CT_ZONE, None, _REGISTER
    )


def limit(per_second: int) -> bytes:
    rate = attribute(1, per_second.to_bytes(8)) + attribute(2, (1).to_bytes(8))
    return nested(1, _fields("limit", rate + attribute(3, per_second.to_bytes(4))))


def log(group: int, prefix: str = "") -> bytes:
    """Return `log group GROUP prefix PREFIX queue-threshold 1`."""
    options = attribute(1, group.to_bytes(2)) + attribute(2, prefix) + attribute(4, (1).to_bytes(2))
    return nested(1, _fields("log", options))


def udp_payload_length(length: int) -> bytes:
    """Match a UDP payload length. Use it after `udp_dport`, which checks the protocol."""
    load = _expression("payload", _REGISTER, _TRANSPORT_HEADER, 4, 2)
    return load + _equals((8 + length).to_bytes(2))


def fib_daddr_local() -> bytes:
    load = _expression("fib", _REGISTER, _FIB_ADDRTYPE, _FIB_DADDR)
    return load + _equals(struct.pack("=I", _RTN_LOCAL))


def fib_saddr_local() -> bytes:
    load = _expression("fib", _REGISTER, _FIB_ADDRTYPE, _FIB_SADDR)
    return load + _equals(struct.pack("=I", _RTN_LOCAL))


def socket_wildcard() -> bytes:
    return _expression("socket", 2, _REGISTER) + _equals(b"\1")


def socket_transparent() -> bytes:
    return _expression("socket", 0, _REGISTER) + _equals(b"\1")


def socket_mark(value: int) -> bytes:
    return _expression("socket", 1, _REGISTER) + _equals(struct.pack("=I", value))


def mark(value: int) -> bytes:
    return _expression("meta", _REGISTER, _META_MARK) + _equals(struct.pack("=I", value))


def queue(number: int) -> bytes:
    """Return iptables' `NFQUEUE --queue-bypass`, because some kernels lack nftables' `queue`."""
    options = attribute(3, struct.pack("=HHH2x", number, 1, 1))  # struct xt_NFQ_info_v3
    return nested(1, _fields("target", _fields("NFQUEUE", 3) + options))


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
    return notrack() + _expression("ct", _REGISTER, _CT_STATE) + _equals(bytes(4))


def source_hash(value: int, modulus: int) -> bytes:
    """Return `jhash ip saddr . th sport mod MODULUS seed 0 == VALUE`."""
    load = _expression("payload", _REGISTER, _NETWORK_HEADER, _SADDR, 4)
    load += _expression("payload", _SECOND_WORD, _TRANSPORT_HEADER, 0, 2)
    hashed = _expression("hash", _REGISTER, _REGISTER, 8, modulus, 0)
    return load + hashed + _equals(struct.pack("=I", value))


def saddr_in(name: str) -> bytes:
    load = _expression("payload", _REGISTER, _NETWORK_HEADER, _SADDR, 4)
    return load + _expression("lookup", name, _REGISTER)


def update_saddr(name: str, seconds: int) -> bytes:
    """Return `update @NAME { ip saddr timeout SECONDS }`."""
    load = _expression("payload", _REGISTER, _NETWORK_HEADER, _SADDR, 4)
    options = _fields(name, None, _UPDATE, _REGISTER) + attribute(6, (seconds * 1000).to_bytes(8))
    return load + nested(1, _fields("dynset", options))


def dnat(address: str, port: int) -> bytes:
    load = _load(_REGISTER, socket.inet_aton(address)) + _load(_SECOND_REGISTER, port.to_bytes(2))
    return load + _expression("nat", _DNAT, IP, _REGISTER, None, _SECOND_REGISTER)


def dnat_port(port: int) -> bytes:
    """Return `dnat to :PORT`."""
    load = _load(_REGISTER, port.to_bytes(2))
    return load + _expression("nat", _DNAT, IP, None, None, _REGISTER)


def masquerade() -> bytes:
    return _expression("masq")


def accept() -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(1)))


def drop() -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(0)))


def reject() -> bytes:
    """Return `reject with icmp port-unreachable`."""
    return nested(1, _fields("reject", _fields(0) + attribute(2, bytes([3]))))


def reject_with_reset() -> bytes:
    return _expression("reject", 1)


def jump(chain: str) -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(_JUMP, chain)))


def goto(chain: str) -> bytes:
    return _expression("immediate", _VERDICT, _fields(None, _fields(_GOTO, chain)))


def return_() -> bytes:
    """Return the statement `return`."""
    return _expression("immediate", _VERDICT, _fields(None, _fields(_RETURN)))


def _chain(family: int, table: str, chain: Chain) -> Iterator[Message]:
    declared = _fields(table, None, chain.name)
    if chain.hook is not None:
        hook = _fields(chain.hook, chain.priority)
        declared = _fields(table, None, chain.name, hook, None, None, chain.type)
    yield _message(family, _NEWCHAIN, netlink.CREATE, declared)
    yield _message(family, _DELRULE, 0, _fields(table, chain.name))
    for rule in chain.rules:
        added = _fields(table, chain.name, None, rule)
        yield _message(family, _NEWRULE, netlink.CREATE | netlink.APPEND, added)


def _message(family: int, kind: int, flags: int, fields: bytes) -> Message:
    return Message(_SUBSYSTEM << 8 | kind, flags, struct.pack("Bxxx", family) + fields)


def _address(offset: int, network: IPv4Network) -> bytes:
    load = _expression("payload", _REGISTER, _NETWORK_HEADER, offset, 4)
    return load + _mask(network.netmask.packed) + _equals(network.network_address.packed)


@functools.lru_cache(maxsize=16384)
def _interval_boundary(address: int, is_end: bool) -> bytes:
    """Return the set element that marks the start or the end of an interval."""
    return nested(1, _fields(attribute(1, address.to_bytes(4)), None, _INTERVAL_END * is_end))


def _mask(bits: bytes) -> bytes:
    mask, nothing = attribute(1, bits), attribute(1, bytes(len(bits)))
    return _expression("bitwise", _REGISTER, _REGISTER, len(bits), mask, nothing)


def _equals(value: bytes, operator: int = _EQUAL) -> bytes:
    return _expression("cmp", _REGISTER, operator, attribute(1, value))


def _between(first: bytes, last: bytes) -> bytes:
    if first == last:
        return _equals(first)
    return _expression("range", _REGISTER, _EQUAL, attribute(1, first), attribute(1, last))


def _load(register: int, value: bytes) -> bytes:
    return _expression("immediate", register, attribute(1, value))


def _expression(name: str, *values: int | str | bytes | None) -> bytes:
    return nested(1, _fields(name, _fields(*values)))


def _fields(*values: int | str | bytes | None) -> bytes:
    """Encode values as netlink attributes, numbered from 1 as in the enums of nf_tables.h.

    None skips a number, and bytes become a nested attribute.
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
