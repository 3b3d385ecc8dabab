"""Binds the sockets of a pod, and chooses the real source and destination of their traffic.

A socket that binds 0.0.0.0:0 may become a server, or a client of another host, which is unreachable
from a loopback address. A TCP socket is left unchanged until `listen` or `connect` shows its role.
A UDP socket can receive at once, so it is bound to the pod IP until it first sends to another host.
"""

import os
import socket
from collections import deque
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network
from typing import Final, NamedTuple

from podling.aiokit.sockets.addresses import SOCKET_TYPES, is_bound, is_bound_everywhere, is_local
from podling.node.listen_records import ListenRecords
from podling.node.network.kernel import listening_sockets
from podling.node.runtime.shim import inspection, process_table
from podling.node.runtime.shim.sockets import pod_addresses, port_holders, receiver
from podling.node.runtime.shim.sockets.bound_ports import LOCALHOST_TTL, BoundPorts
from podling.node.runtime.shim.sockets.duplicates import Duplicate
from podling.node.runtime.shim.sockets.ipv6_ports import Ipv6Ports
from podling.node.runtime.shim.sockets.pod_addresses import (
    ANY,
    ANY_IPV4,
    ITSELF,
    LOCALHOST,
    LOCALHOST_IPV4,
    LOCALHOST_IPV6,
    Address,
)
from podling.traffic.ports.low_ports import actual_port

REMEMBERED_MAX: Final = 1024
"""The most sockets of each protocol whose `getsockname` result is rewritten. The oldest expire."""


class Route(NamedTuple):
    """The real addresses of a datagram and of its reply."""

    destination: Address
    replier: Address
    """The address from which a reply will really come."""
    source: IPv4Address | None = None
    """The source address, unless it is the socket's own."""


class PodSockets:
    """The addresses of one pod's sockets. Methods raise OSError."""

    def __init__(
        self,
        pod: IPv4Address,
        records: ListenRecords,
        networks: Sequence[IPv4Network] = (),
        *,
        host_network: bool,
    ) -> None:
        """With `host_network`, `pod` is the node's address and localhost stays the machine's."""
        self.pod = pod
        self._records = records
        self._networks = networks
        self._machine = pod_addresses.machine_address(pod)
        self._host_network = host_network
        self._bound = BoundPorts()
        self._ipv6 = Ipv6Ports()
        self._outward: deque[int] = deque(maxlen=REMEMBERED_MAX)
        """The inodes of the latest UDP sockets that were connected from the machine's address."""
        self._renamed: dict[int, Address] = {}
        """The `getsockname` result for each TCP socket on a substitute port, by inode."""
        self._ipv4_ports: set[int] = set()
        self._connected: dict[int, tuple[int, IPv4Address]] = {}
        """The remote port and local IP of UDP sockets connected to localhost, by local port."""

    def is_server(self, own: Duplicate) -> bool:
        """Whether the program chose the socket's address or port."""
        return self._bound.scope(own) is not None

    def getsockname_override(self, thread: int, descriptor: int) -> Address | None:
        """Return the address that `getsockname` reports instead of the real one, or None.

        Programs discover their own IP by connecting a UDP socket to another host, and must get the
        pod IP. An IPv6 socket reports ::1, because getaddrinfo(3) would otherwise prefer any IPv6
        route to an IPv4 route with a loopback source.
        """
        inode = inspection.socket_inode(thread, descriptor)
        if inode not in self._outward:
            return self._renamed.get(inode)
        with Duplicate.of(thread, descriptor) as own:
            local = own.local
        if local.ip in ITSELF:
            return None
        return local.with_ipv4(self.pod) if local.ipv4 else Address(LOCALHOST_IPV6, local.port)

    def bind(self, own: Duplicate, wanted: Address) -> bool:
        """Bind a socket, or return False to leave that to the kernel."""
        if not self._host_network and (wanted.ip in ITSELF or wanted.ipv4 == self.pod):
            port_holders.make_room(self.pod, wanted.port, own.protocol)
        found = self._to_bind(wanted, own.protocol, only_ipv6=own.only_ipv6)
        if found is None:
            return False
        can_share = own.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT) and not own.only_ipv6
        if found.ipv4 is None and can_share:  # gRPC aborts if ::1 gets another port than 127.0.0.1.
            found = _with_actual_port(wanted.with_ipv4(self.pod), own.protocol)
        if wanted.ip in ANY and not wanted.port:
            if not own.is_udp or own.local.port or (self._host_network and own.only_ipv6):
                return False
            own.rebind(found.ip)
            self._ipv6.add(own)
            return bool(own.local.port)
        if found.ipv4 is None or (wanted.ip == LOCALHOST_IPV6 and not can_share):
            self._ipv6.bind(own, wanted)
        elif wanted.ip in LOCALHOST:
            self._bound.bind(own, found, "localhost")
        else:
            self._bound.bind(own, found, "any" if wanted.ip in ANY else "pod")
        if not self._host_network and own.local.ipv4 == self.pod:
            port_holders.record(own.local, wanted.port, own.protocol)
        if own.is_udp:
            self._connected.pop(own.local.port, None)
        elif wanted.ip in LOCALHOST and wanted.port:
            # The socket is bound to the pod IP, so record for probes that it requested localhost.
            self._records.add_on_localhost(str(self.pod), own.local.port, own.inode)
        if not own.is_udp and wanted.port not in (0, own.local.port):
            self._hide_substitute_port(
                own.inode, Address(found.ip, wanted.port) if found.ipv4 else wanted
            )
        return True

    def listen(self, own: Duplicate, backlog: int) -> None:
        is_new = not own.is_listening
        if not own.is_udp and own.local.ip in ANY:
            own.rebind(LOCALHOST_IPV6 if own.only_ipv6 else self.pod, to_listen=True)
        own.listen(backlog)
        if is_new:
            self._ipv6.add(own)
            self._bound.steer(own)

    def prepare_connection(self, own: Duplicate, wanted: Address) -> Address:
        """Give a socket its source address, and return the address to connect it to."""
        if found := self._prepare_ipv6(own, wanted):
            return found
        found = self._to_connect(wanted, own.protocol)
        local = own.local
        if wanted.ip in ITSELF and found.ipv4 == self.pod:
            return self._prepare_localhost(own, wanted, found)
        if not self._is_in_cluster(found):
            self._rebind_for_egress(own, found)
            if own.is_udp and own.local.ip in ANY and not self._host_network:
                self._outward.append(own.inode)
        elif local.ip in (ANY if self._host_network else ITSELF) or not local.port:
            own.rebind(self.pod)
        return found

    def prepare_datagram(self, own: Duplicate, wanted: Address) -> Route:
        """Rebind a UDP socket if sending to `wanted` requires it, and return the route."""
        if wanted.ipv4 == self._machine and not self.pod.is_loopback and self.is_server(own):
            return Route(wanted, wanted)  # In a private network, proxies send from that address.
        if found := self._prepare_ipv6(own, wanted):
            return Route(found, found)
        found = self._to_send(wanted)
        is_inside = self._is_in_cluster(found)
        needs_address = not own.local.port or (own.only_ipv6 and not self._ipv6.is_server(own))
        if (is_inside or self._is_loopback(found)) and needs_address:
            own.rebind(self.pod)
        if wanted.ip in ITSELF and (caller := self._connected_caller(own, wanted)):
            return Route(caller, caller)
        if not is_inside:
            if own.peer is None:
                self._rebind_for_egress(own, found)
            return Route(found, found)
        is_wide = own.local.ip in ANY
        if wanted.ip not in ITSELF:
            return Route(found, found, self.pod if is_wide else None)
        return Route(found, found if is_wide else found.with_ipv4(LOCALHOST_IPV4), LOCALHOST_IPV4)

    def reaches_machine_server(self, destination: Address) -> bool:
        """Whether a pod's TCP connection to itself would reach the machine's server on 0.0.0.0."""
        if self._host_network or destination.ipv4 != self.pod:
            return False
        if not is_bound_everywhere(destination.port, socket.SOCK_STREAM):
            return False
        # The pod's own server is on 0.0.0.0 too, if its `bind` could not be redirected.
        held, is_complete = inspection.sockets_of(process_table.descendants(os.getpid()))
        wanted = (destination.port, "TCP")
        servers = {each[3] for each in listening_sockets.list_listeners() if each[1:3] == wanted}
        return is_complete and held.isdisjoint(servers)

    def is_own_localhost(self, own: Duplicate, wanted: Address, found: Address) -> bool:
        """Whether a call of localhost leads to a socket of this pod that is not at its address."""
        if wanted.ip not in ITSELF or found.ipv4 == self.pod:
            return False
        if found.ip == LOCALHOST_IPV6 and self._ipv6.find(own.type, wanted.port):
            return True
        return own.is_udp and self._connected_caller(own, wanted) is not None

    def guess_address(self, call: str, wanted: Address) -> Address:
        """Choose the address of a call whose socket cannot be inspected.

        An IPv6 socket is assumed to be IPv6-only if an IPv4 socket was bound to its port before.
        """
        if not wanted.port and wanted.ip in ANY:
            return wanted
        if call == "bind":
            if wanted.ip.version == 4:
                self._ipv4_ports.add(wanted.port)
            return self._guess_binding(wanted)
        # If the program reused the overwritten address, it would reach the pod's own localhost.
        if wanted.ipv4 == self._machine:
            return wanted
        if call != "connect":
            return self._to_send(wanted)
        return self._to_connect(wanted, "UDP" if wanted.ip in ANY else "TCP")

    def _guess_binding(self, wanted: Address) -> Address:
        is_own = not self._host_network and (wanted.ip in ITSELF or wanted.ipv4 == self.pod)
        if is_own:
            port_holders.make_room(self.pod, wanted.port, "TCP")
        found = self._to_bind(wanted, "TCP", only_ipv6=wanted.port in self._ipv4_ports) or wanted
        if is_own:
            port_holders.record(found, wanted.port, "TCP")
        return found

    def _hide_substitute_port(self, inode: int, shown: Address) -> None:
        """Hide a substitute port, which the `cluster` module of Node.js treats as a failed bind."""
        self._renamed[inode] = shown
        if len(self._renamed) > REMEMBERED_MAX:
            del self._renamed[next(iter(self._renamed))]
        receiver.forward_getsockname(inode)

    def _to_bind(self, wanted: Address, protocol: str, *, only_ipv6: bool) -> Address | None:
        if self._host_network and wanted.ip in LOCALHOST:
            return None
        found = pod_addresses.to_bind(wanted, self.pod, only_ipv6=only_ipv6)
        return found and _with_actual_port(found, protocol)

    def _to_connect(self, wanted: Address, protocol: str) -> Address:
        found = pod_addresses.to_connect(wanted, self.pod)
        if found is None:
            return self._remote_destination(wanted, protocol)
        found = _with_actual_port(found, protocol)
        # getaddrinfo(3) connects to 0.0.0.0, for a server that is about to bind.
        if self._host_network or (wanted.ip in ANY and protocol == "UDP"):
            kinds = socket.SOCK_STREAM, socket.SOCK_DGRAM
            if not any(self._is_bound_on_pod(found.port, kind) for kind in kinds):
                return wanted
        if self._host_network and is_bound(LOCALHOST_IPV4, wanted.port, socket.SOCK_STREAM):
            return wanted
        return found

    def _to_send(self, wanted: Address) -> Address:
        found = pod_addresses.to_connect(wanted, self.pod)
        if found is None:
            return self._remote_destination(wanted, "UDP")
        found = _with_actual_port(found, "UDP")
        # If the pod has not bound the port, this may be a reply to a client on the machine.
        return found if self._is_bound_on_pod(found.port, socket.SOCK_DGRAM) else wanted

    def _remote_destination(self, wanted: Address, protocol: str) -> Address:
        if wanted.ipv4 != self._machine:
            return _with_actual_port(wanted, protocol)
        # A Service's host port listens at that very address too, so that it sees which pod calls.
        kind = SOCKET_TYPES[protocol]
        is_served = self._machine.is_loopback and is_bound(self._machine, wanted.port, kind)
        if is_served and not is_bound_everywhere(wanted.port, kind):
            return wanted
        return wanted.with_ipv4(LOCALHOST_IPV4)

    def _is_bound_on_pod(self, port: int, kind: int) -> bool:
        """Whether a port is bound on the pod's address, and not merely on all addresses."""
        return is_bound(self.pod, port, kind) and not is_bound_everywhere(port, kind)

    def _prepare_ipv6(self, own: Duplicate, wanted: Address) -> Address | None:
        """Return the real destination if the traffic must stay on IPv6, and otherwise None."""
        if wanted.ipv4 is not None:  # The pod's address is what `getsockname` shows for "::".
            return wanted if own.only_ipv6 and wanted.ipv4 != self.pod else None
        if wanted.ip not in ITSELF or not (server := self._ipv6.find(own.type, wanted.port)):
            return None
        # Prefer a server's IPv4 socket: it has the requested port, which HTTP redirects may reveal.
        may_use_ipv4 = (server.wanted.ip in ANY and not own.only_ipv6) or self.is_server(own)
        over_ipv4 = _with_actual_port(Address(self.pod, wanted.port), own.protocol)
        if may_use_ipv4 and self._is_bound_on_pod(over_ipv4.port, own.type):
            return None
        if own.is_udp and not self.is_server(own) and (own.local.ipv4 or not own.local.port):
            own.rebind(ANY_IPV4)
        if own.is_udp:
            self._ipv6.add(own)
        return Address(LOCALHOST_IPV6, server.port)

    def _prepare_localhost(self, own: Duplicate, wanted: Address, found: Address) -> Address:
        if own.is_udp and (caller := self._connected_caller(own, wanted)):
            return caller
        own.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, LOCALHOST_TTL)
        if self._bound.scope(own) != "pod":
            own.rebind(LOCALHOST_IPV4)
        if own.is_udp and (source := own.local.ipv4) in (self.pod, LOCALHOST_IPV4):
            self._connected[own.local.port] = found.port, source
        return found

    def _connected_caller(self, own: Duplicate, wanted: Address) -> Address | None:
        """Return the real address of the localhost port `wanted`, if it is connected to `own`.

        A UDP socket that is connected in this way accepts datagrams only from the pod IP.
        """
        if wanted.port not in self._connected:
            return None
        port, ip = self._connected[wanted.port]
        is_caller = port == own.local.port and is_bound(ip, wanted.port, socket.SOCK_DGRAM)
        return wanted.with_ipv4(ip) if is_caller else None

    def _rebind_for_egress(self, own: Duplicate, destination: Address) -> None:
        """Rebind a UDP client to 0.0.0.0 if the shim's chosen source cannot reach `destination`."""
        if not own.is_udp or self._is_loopback(destination) or self.is_server(own):
            return
        if own.local.ip == destination.ip:
            return
        if own.local.ipv4 == self.pod or (own.local.ip in LOCALHOST and not self._host_network):
            own.rebind(ANY_IPV4)

    def _is_loopback(self, destination: Address) -> bool:
        address = destination.ipv4
        return address is not None and address.is_loopback and not self._host_network

    def _is_in_cluster(self, destination: Address) -> bool:
        if pod_addresses.needs_source(destination, self.pod):
            return True
        # In a private network, pods and Services may have subnets of their own.
        address = destination.ipv4
        if address is None or self.pod.is_loopback or address.is_loopback:
            return False
        if any(address in each for each in self._networks):
            return True
        return not address.is_unspecified and not address.is_multicast and is_local(str(address))


def _with_actual_port(address: Address, protocol: str) -> Address:
    return Address(address.ip, actual_port(str(address.ipv4), address.port, protocol))
