"""Configures IPv4 links, addresses, routes and neighbors over rtnetlink(7), like `ip`.

The constants are from linux/rtnetlink.h, if_link.h, if_addr.h, neighbour.h and fib_rules.h.
"""

import contextlib
import errno
import os
import socket
import struct
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

from podling.node.network.kernel import netlink
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.kernel.netlink import Message, attribute, nested

LOOPBACK = 1
"""The index of `lo` in every namespace."""
MAIN_TABLE, LOCAL_TABLE = 254, 255
DEFAULT = IPv4Network("0.0.0.0/0")

_NEWLINK, _DELLINK, _GETLINK, _NEWADDR = 16, 17, 18, 20
_NEWROUTE, _DELROUTE, _GETROUTE, _NEWNEIGH, _NEWRULE = 24, 25, 26, 28, 32
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MTU, _IFLA_MASTER = 1, 3, 4, 10
_IFLA_LINKINFO, _IFLA_IFALIAS, _IFLA_NET_NS_FD = 18, 20, 28
_INFO_KIND, _INFO_DATA, _VETH_PEER = 1, 2, 1
_VXLAN_ID, _VXLAN_LOCAL, _VXLAN_LEARNING, _VXLAN_PORT = 1, 4, 7, 15
_IFA_LOCAL, _IFA_FLAGS, _NOPREFIXROUTE = 2, 8, 0x200
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PRIORITY, _RTA_PREFSRC = 1, 4, 5, 6, 7
_UNICAST, _LOCAL, _STATIC, _ONLINK = 1, 2, 4, 4
_SCOPE_UNIVERSE, _SCOPE_LINK, _SCOPE_HOST, _SCOPE_NOWHERE = 0, 253, 254, 255
_NDA_DST, _NDA_LLADDR, _NOARP, _PERMANENT = 1, 2, 0x40, 0x80
_SELF, _MASTER, _STICKY = 2, 4, 0x40
_FRA_FWMARK, _TO_TABLE = 10, 1
_UP = 1
_LINK = struct.Struct("=xxxxiII")
_ROUTE = struct.Struct("=BBxxBBBBI")
_NEIGHBOUR = struct.Struct("=BxxxiHBx")
_NEW, _PUT = netlink.CREATE | netlink.EXCLUSIVE, netlink.CREATE | netlink.REPLACE


@dataclass(frozen=True, slots=True)
class Link:
    """A network interface. The kernel reports `index` and `alias`; creation ignores them."""

    name: str
    mac: bytes
    mtu: int
    index: int = 0
    alias: str = ""


@dataclass(frozen=True, slots=True)
class Route:
    destination: IPv4Network
    link: int
    gateway: IPv4Address | None = None
    """The next hop, which is assumed to be on the link whatever its address."""
    source: IPv4Address | None = None
    table: int = MAIN_TABLE
    local: bool = False
    """Whether all addresses in `destination` are local to this machine, as 127.0.0.0/8 is."""
    metric: int = 0


def mac_of(address: IPv4Address) -> bytes:
    """Derive a locally administered MAC address from an IP address, so that ARP is not needed."""
    return b"\x0a\x58" + address.packed


class RouteSocket:
    """A netlink socket that configures the network namespace in which it was created."""

    def __init__(self) -> None:
        self._socket = netlink.connect(netlink.ROUTE)

    def close(self) -> None:
        self._socket.close()

    def link(self, which: str | int) -> Link:
        """Look up a link by name or index."""
        by_name = _LINK.pack(0, 0, 0) + attribute(_IFLA_IFNAME, which)
        payload = by_name if isinstance(which, str) else _LINK.pack(which, 0, 0)
        (reply,) = self._request(f"find link {which}", _GETLINK, 0, payload)
        found = netlink.attributes(reply[_LINK.size :])
        return Link(
            name=os.fsdecode(found[_IFLA_IFNAME][:-1]),
            mac=found.get(_IFLA_ADDRESS, b""),
            mtu=int.from_bytes(found[_IFLA_MTU], sys.byteorder),
            index=_LINK.unpack_from(reply)[0],
            alias=os.fsdecode(found.get(_IFLA_IFALIAS, b"")[:-1]),
        )

    def find_link(self, name: str) -> Link | None:
        try:
            return self.link(name)
        except OSError as error:
            if error.errno != errno.ENODEV:
                raise
            return None

    def add_bridge(self, link: Link) -> None:
        self._add_link(link, "bridge", b"")

    def add_veth(self, link: Link, peer: Link, namespace: Namespace) -> None:
        """Create a veth pair, with `peer` in `namespace`."""
        self._add_link(link, "veth", attribute(_VETH_PEER, _link(peer, namespace)))

    def add_vxlan(
        self, link: Link, namespace: Namespace, vni: int, local: IPv4Address, port: int
    ) -> None:
        """Create a VXLAN link in `namespace`, with its UDP socket in the current namespace."""
        options = (
            attribute(_VXLAN_ID, vni)
            + attribute(_VXLAN_LOCAL, local.packed)
            + attribute(_VXLAN_LEARNING, b"\0")
            + attribute(_VXLAN_PORT, port.to_bytes(2))
        )
        self._add_link(link, "vxlan", options, namespace)

    def set_up(self, name: str, *, master: int = 0, alias: str = "") -> int:
        """Bring a link up, as a port of the bridge `master` if given; returns its index."""
        payload = _LINK.pack(0, _UP, _UP) + attribute(_IFLA_IFNAME, name)
        payload += attribute(_IFLA_MASTER, master) + attribute(_IFLA_IFALIAS, alias)
        self._request(f"bring link {name} up", _NEWLINK, 0, payload)
        return self.link(name).index

    def delete_link(self, link: Link) -> None:
        """Delete a link if it exists. This takes tens of milliseconds."""
        try:
            self._request(f"delete link {link.name}", _DELLINK, 0, _LINK.pack(link.index, 0, 0))
        except OSError as error:
            if error.errno != errno.ENODEV:
                raise

    def put_address(self, link: int, address: IPv4Interface) -> None:
        """Add an address to a link, without a route to the address's network."""
        payload = struct.pack("=BBxxi", socket.AF_INET, address.network.prefixlen, link)
        payload += attribute(_IFA_LOCAL, address.ip.packed) + attribute(_IFA_FLAGS, _NOPREFIXROUTE)
        self._request(f"add address {address}", _NEWADDR, _PUT, payload)

    def put_route(self, route: Route) -> None:
        """Add a route, or replace the one with the same destination and table."""
        self._request(f"add a route to {route.destination}", _NEWROUTE, _PUT, _route(route))

    def delete_route(self, route: Route) -> None:
        """Delete a route if it exists. Fields that `route` leaves out match anything."""
        with contextlib.suppress(ProcessLookupError):  # ESRCH
            self._request(
                f"delete the route to {route.destination}",
                _DELROUTE,
                0,
                _route(route, any_scope=True),
            )

    def routes(self) -> list[Route]:
        """Return the IPv4 routes of all routing tables."""
        payload = _ROUTE.pack(socket.AF_INET, 0, 0, 0, 0, 0, 0)
        replies = self._request("list routes", _GETROUTE, netlink.DUMP, payload)
        return [_read_route(reply) for reply in replies]

    def route_to(self, address: IPv4Address) -> Route:
        """Return the route that a packet to `address` would take."""
        payload = _ROUTE.pack(socket.AF_INET, 32, 0, 0, 0, 0, 0)
        payload += attribute(_RTA_DST, address.packed)
        return _read_route(self._request(f"find a route to {address}", _GETROUTE, 0, payload)[0])

    def add_mark_rule(self, mark: int, table: int) -> None:
        """Add a policy routing rule that looks up `table` for packets with the firewall `mark`."""
        payload = _ROUTE.pack(socket.AF_INET, 0, table, 0, 0, _TO_TABLE, 0)
        self._request("add a routing rule", _NEWRULE, _NEW, payload + attribute(_FRA_FWMARK, mark))

    def put_neighbour(self, link: int, address: IPv4Address) -> None:
        """Add a permanent ARP entry that maps an address to `mac_of(address)`."""
        self._put_entry(_NEIGHBOUR.pack(socket.AF_INET, link, _PERMANENT, 0), address)

    def put_bridge_entry(self, port: int, address: IPv4Address) -> None:
        """Add a static FDB entry for `mac_of(address)` on a bridge port, to avoid flooding."""
        self._put_entry(_NEIGHBOUR.pack(socket.AF_BRIDGE, port, _NOARP, _MASTER | _STICKY), address)

    def put_tunnel_endpoint(self, link: int, remote: IPv4Address) -> None:
        """Make `remote` a gateway on a VXLAN link: its ARP entry and its forwarding entry."""
        self.put_neighbour(link, remote)
        self._put_entry(_NEIGHBOUR.pack(socket.AF_BRIDGE, link, _PERMANENT, _SELF), remote)

    def _put_entry(self, header: bytes, address: IPv4Address) -> None:
        entry = attribute(_NDA_DST, address.packed) + attribute(_NDA_LLADDR, mac_of(address))
        self._request(f"add neighbour {address}", _NEWNEIGH, _PUT, header + entry)

    def _add_link(
        self, link: Link, kind: str, options: bytes, namespace: Namespace | None = None
    ) -> None:
        info = nested(_IFLA_LINKINFO, attribute(_INFO_KIND, kind), nested(_INFO_DATA, options))
        self._request(f"add {kind} {link.name}", _NEWLINK, _NEW, _link(link, namespace) + info)

    def _request(self, what: str, kind: int, flags: int, payload: bytes) -> list[bytes]:
        return netlink.request(self._socket, what, Message(kind, flags, payload))


def _link(link: Link, namespace: Namespace | None) -> bytes:
    return (
        _LINK.pack(0, 0, 0)
        + attribute(_IFLA_IFNAME, link.name)
        + attribute(_IFLA_MTU, link.mtu)
        + (attribute(_IFLA_ADDRESS, link.mac) if link.mac else b"")
        + (b"" if namespace is None else attribute(_IFLA_NET_NS_FD, namespace.descriptor))
    )


def _route(route: Route, *, any_scope: bool = False) -> bytes:
    kind, scope, flags = _UNICAST, _SCOPE_LINK, 0
    if route.local:
        kind, scope = _LOCAL, _SCOPE_HOST
    elif route.gateway is not None:
        scope, flags = _SCOPE_UNIVERSE, _ONLINK
    scope = _SCOPE_NOWHERE if any_scope else scope
    length = route.destination.prefixlen
    addresses = {
        _RTA_DST: route.destination.network_address,
        _RTA_GATEWAY: route.gateway,
        _RTA_PREFSRC: route.source,
    }
    return (
        _ROUTE.pack(socket.AF_INET, length, route.table, _STATIC, scope, kind, flags)
        + attribute(_RTA_OIF, route.link)
        + attribute(_RTA_PRIORITY, route.metric)
        + b"".join(attribute(name, ip.packed) for name, ip in addresses.items() if ip is not None)
    )


def _read_route(reply: bytes) -> Route:
    _, length, table, _, _, kind, _ = _ROUTE.unpack_from(reply)
    found = netlink.attributes(reply[_ROUTE.size :])
    return Route(
        destination=IPv4Network((found.get(_RTA_DST, 0), length)),
        link=int.from_bytes(found.get(_RTA_OIF, b""), sys.byteorder),
        gateway=IPv4Address(found[_RTA_GATEWAY]) if _RTA_GATEWAY in found else None,
        source=IPv4Address(found[_RTA_PREFSRC]) if _RTA_PREFSRC in found else None,
        table=table,
        local=kind == _LOCAL,
    )
