"""The network of one cluster on one machine: a namespace that routes between pods.

    machine                        router's namespace               a namespace for each pod
    podling10-44  <---- veth ----> uplink
    10.44.253.1                    10.44.253.2
                                   a bridge for each node <- veth -> eth0  10.44.64.2

Addresses of nodes and pods are the machine's own (`local` routes), like those of 127.0.0.0/8,
except for each pod that has a namespace. So pods with and without one live side by side, and a
connection to a pod that is gone is refused at once. Addresses of Services are the router's own, so
their listeners use none of the machine's ports.

The machine gets one link, routes through that link, and one nftables table. Two descriptors hold
all of it: when their last copies close, also by SIGKILL, the kernel removes everything.
"""

import contextlib
import errno
import socket
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, ip_address, summarize_address_range

from podling.aiokit.sockets.addresses import client_ports, socket_for
from podling.node import rootless
from podling.node.network import firewall
from podling.node.network.kernel import netlink, nftables
from podling.node.network.kernel.namespaces import Namespace, allow_ping, get_sysctl, set_sysctls
from podling.node.network.kernel.rtnetlink import (
    DEFAULT,
    LOCAL_TABLE,
    LOOPBACK,
    Link,
    Route,
    RouteSocket,
    mac_of,
)

UPLINK = "uplink"
ETHERNET_MTU = 1500
_DIVERTED = 1
"""The mark, and the routing table, of packets for transparent sockets."""
_BRIDGE_SYSCTLS = {"bridge/bridge-nf-call-iptables": 0}
_ROUTER_SYSCTLS = {
    "ipv4/ip_forward": 1,
    "ipv4/conf/all/send_redirects": 0,
    "ipv4/conf/default/send_redirects": 0,
    "ipv4/conf/all/rp_filter": 0,
    "ipv4/conf/default/rp_filter": 1,
    "ipv6/conf/all/disable_ipv6": 1,
}
_NODE_SYSCTLS = {
    # Source routing would hide a packet's real destination.
    "ipv4/conf/all/accept_source_route": 0,
    # Transparent sockets bind pod IPs, so their ports must be below the pods' ephemeral range.
    "ipv4/ip_local_port_range": "1024 32767",
    "ipv4/tcp_tw_reuse": 1,
    "ipv4/icmp_ratelimit": 0,  # Every denied datagram gets its ICMP error.
}
_POD_SYSCTLS = {
    "ipv6/conf/default/disable_ipv6": 1,  # The loopback interface keeps ::1.
    "ipv4/ip_unprivileged_port_start": 0,  # as in containerd and Docker
}


def link_name(network: IPv4Network) -> str:
    """Return the name of the machine's link and nftables table: podling10-44 for 10.44.0.0/16."""
    return "podling{}-{}".format(*network.network_address.packed)


def veth_name(sandbox_id: str) -> str:
    return f"veth{sandbox_id[-11:]}"


def policy_table_name(pods: IPv4Network) -> str:
    return "policy{2}-{3}".format(*pods.network_address.packed)


class Router:
    """One process's handle on the router. Calls take 1 to 2 ms, and may raise OSError."""

    def __init__(self, network: IPv4Network, namespace: Namespace, table: socket.socket) -> None:
        """`network` is a /16, and `table` is the netlink socket that owns the machine's table."""
        self.network = network
        self.services, self.pods, *_ = network.subnets(prefixlen_diff=2)
        self.namespace = namespace
        self.table = table
        self.host_address, self.address = network[0xFD01], network[0xFD02]
        self.has_services = not rootless.is_active()
        """Whether the `service_ranges` are local to the router's namespace, not to its host.

        A rootless cluster does not need that, since its host is already a private namespace.
        """
        with namespace.entered():
            self.inside = RouteSocket()
        self.host = RouteSocket()

    @classmethod
    def create(cls, network: IPv4Network, owner: str) -> Router:
        """Create a router whose link has the alias `owner`.

        Raises FileExistsError if the router exists, and BlockingIOError if the nftables table of an
        earlier one still does.
        """
        with contextlib.ExitStack() as undo:
            table = undo.enter_context(netlink.connect(netlink.NETFILTER))
            router = cls(network, Namespace.create(), table)
            undo.callback(router.close)
            router._set_up_namespace()
            router._set_up_host(owner)
            undo.pop_all()
        return router

    @property
    def link(self) -> Link:
        """The machine's end of the uplink."""
        return self.host.link(link_name(self.network))

    @property
    def ranges(self) -> list[IPv4Network]:
        """The network, followed by the subnets that are outside it."""
        outside = (each for each in (self.services, self.pods) if not each.subnet_of(self.network))
        return [self.network, *outside]

    @property
    def service_ranges(self) -> list[IPv4Network]:
        """The cluster IPs, followed by the addresses for load balancers and more ServiceCIDRs."""
        return [self.services, *summarize_address_range(self.network[0x8000], self.network[0xFCFF])]

    def use_subnets(self, services: IPv4Network, pods: IPv4Network) -> None:
        """Use custom Service and pod CIDRs instead of the network's first two /18s. Idempotent.

        Raises FileExistsError if the machine has another route into one of them.
        """
        link = self.link.index
        for route in self.host.routes():
            if route.link != link and any(map(route.destination.subnet_of, (services, pods))):
                raise FileExistsError(
                    errno.EEXIST, f"the machine has a route to {route.destination}"
                )
        self.services = services
        self.pods = pods
        self._put_host_rules(link)
        if self.has_services:
            self._put_service_routes()
        self.repair()

    def close(self) -> None:
        for held in (self.table, self.inside, self.host, self.namespace):
            held.close()

    def put_rules(self, *chains: nftables.Chain) -> None:
        """Replace chains of the machine's table."""
        nftables.put_table(self.table, link_name(self.network), chains, owned=True)

    def local_route(self, addresses: IPv4Network) -> Route:
        """Return the local route that delivers these addresses to the machine itself."""
        return Route(addresses, self.link.index, None, self.host_address, LOCAL_TABLE, local=True)

    def repair(self, pods: IPv4Network | None = None) -> bool:
        """Restore the machine's link and routes, and return whether any route was missing.

        This includes the routes to `pods`. Linux deletes the routes through a link that goes down,
        and does not restore them when it comes up.
        """
        if self.host.find_link(link_name(self.network)) is None:
            text = f"link {link_name(self.network)} was deleted; run `podling down`, `podling up`"
            raise OSError(errno.ENODEV, text)
        # Turning off net.ipv4.ip_forward also turns this off.
        set_sysctls({f"ipv4/conf/{link_name(self.network)}/forwarding": 1})
        wanted = [*self._cluster_routes(), *(self._node_routes(pods) if pods else ())]
        present = {(route.destination, route.table) for route in self.host.routes()}
        if all((route.destination, route.table) in present for route in wanted):
            return False
        link = self.link
        self.host.set_up(link.name, alias=link.alias)
        for address in (self.host_address, *([pods[1]] if pods else ())):
            self.host.put_address(link.index, IPv4Interface(address))
        for route in wanted:
            self.host.put_route(route)
        return True

    def bypass_bridge_filter(self) -> None:
        """Turn off br_netfilter, which would bridge a packet after DNAT instead of routing it.

        Loading the module, as Docker does, enables it in every namespace.
        """
        with self.namespace.entered():
            set_sysctls(_BRIDGE_SYSCTLS)

    def hide_machine(self, pods: IPv4Network) -> None:
        """Keep the machine's servers on 0.0.0.0 from answering for a node's pods, or for Services.

        That would also hide the server of a pod whose `bind` cannot be redirected.
        """
        ranges = [pods] if self.has_services else [pods, *self.service_ranges]
        self.put_rules(firewall.hide_machine(pods, ranges, client_ports()))

    def close_machine(
        self,
        pod: IPv4Address,
        openings: Sequence[tuple[IPv4Network, int]],
        outer: Sequence[IPv4Network],
    ) -> None:
        """Keep a pod from the machine's servers, also at `outer` addresses, until `remove_pod`."""
        closed = [IPv4Network(self.host_address), *outer]
        self.put_rules(firewall.close_machine(pod, openings, closed, self.ranges, client_ports()))

    def add_bridge(self, name: str) -> None:
        """Create a bridge in the router if it is missing, and give it the router's address."""
        with contextlib.suppress(FileExistsError):
            self.inside.add_bridge(Link(name, mac_of(self.address), self.link.mtu))
        self.inside.put_address(self.inside.set_up(name), IPv4Interface(self.address))

    def add_node(self, pods: IPv4Network) -> None:
        """Give a pod range its bridge, and the machine the range's first address. Idempotent."""
        self._set_up_for_nodes()
        self.add_bridge(_bridge_name(pods))
        self.host.put_address(self.link.index, IPv4Interface(pods[1]))
        # The kernel deletes the routes to peers together with their source, `pods[1]`, but only if
        # no wider `local` route covers that address.
        for addresses in pods.address_exclude(IPv4Network(pods[1])):
            self.host.put_route(self.local_route(addresses))

    def add_pod(self, address: IPv4Interface, name: str) -> Namespace:
        """Create a pod's network namespace, whose eth0 has `address`; `name` is that of its veth.

        The pod's only route is through the router, since its range also has pods without a
        namespace.
        """
        bridge = self.inside.link(_bridge_name(address.network))
        self._open_machine(address.ip)  # A node process may have died before `remove_pod`.
        # Without root, containers are in a user namespace, which must own their network.
        create = Namespace.create_with_owner if rootless.is_active() else Namespace.create
        with contextlib.ExitStack() as undo:
            namespace = undo.enter_context(contextlib.closing(create()))
            with namespace.entered():
                set_sysctls(_POD_SYSCTLS)
                allow_ping()
                pod = RouteSocket()
            with contextlib.closing(pod):
                mtu = self.link.mtu
                veth = Link(veth_name(name), b"", mtu)
                self.inside.add_veth(veth, Link("eth0", mac_of(address.ip), mtu), namespace)
                pod.set_up("lo")
                eth0 = pod.set_up("eth0")
                port = self.inside.set_up(veth.name, master=bridge.index)
                pod.put_address(eth0, address)
                pod.put_route(Route(DEFAULT, eth0, self.address))
                # No ARP: pods could forge it, and all namespaces share a cache of 1024 entries.
                pod.put_neighbour(eth0, self.address)
            self.inside.put_neighbour(bridge.index, address.ip)
            self.inside.put_bridge_entry(port, address.ip)
            self.inside.put_route(Route(IPv4Network(address.ip), bridge.index))
            self.host.put_route(self._host_route(address.ip, source=address.network[1]))
            undo.pop_all()
        return namespace

    def remove_pod(self, address: IPv4Address) -> None:
        """Route a pod's address to the machine again. Its veth is deleted with its namespace."""
        self.host.delete_route(self._host_route(address))
        self.inside.delete_route(Route(IPv4Network(address), link=0))
        self._open_machine(address)

    def remove_policy_tables(self, pods: IPv4Network) -> None:
        with self.namespace.entered(), netlink.connect(netlink.NETFILTER) as tables:
            nftables.delete_tables(tables, policy_table_name(pods))

    def socket_for(self, address: str, kind: int) -> socket.socket:
        """Return a new socket in the namespace in which a server at `address` must listen."""
        parsed = ip_address(address)
        if not self.has_services or not any(parsed in each for each in self.service_ranges):
            return socket_for(address, kind)
        with self.namespace.entered():
            return socket.socket(socket.AF_INET, kind)

    def transparent_socket(self, kind: int) -> socket.socket:
        """Return an IP_TRANSPARENT socket in the router, which may bind any source address.

        It receives the replies of pods that have a network namespace.
        """
        with self.namespace.entered():
            made = socket.socket(socket.AF_INET, kind)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_TRANSPARENT, 1)
        return made

    @contextlib.contextmanager
    def socket_like_pod(self, pods: IPv4Network) -> Iterator[socket.socket]:
        """Provide a TCP socket in the router at a range's last address, which no pod gets."""
        self.host.put_route(self._host_route(pods[-1], source=pods[1]))
        with self.transparent_socket(socket.SOCK_STREAM) as made:
            made.bind((str(pods[-1]), 0))
            yield made

    def _open_machine(self, pod: IPv4Address) -> None:
        nftables.delete_chain(self.table, link_name(self.network), firewall.closing_chain(pod))

    def _host_route(self, pod: IPv4Address, source: IPv4Address | None = None) -> Route:
        # It must be in the same table as the node's `local` route, since that table is read first.
        return Route(IPv4Network(pod), self.link.index, self.address, source, LOCAL_TABLE)

    def _set_up_for_nodes(self) -> None:
        with self.namespace.entered(), netlink.connect(netlink.NETFILTER) as table:
            if not get_sysctl("ipv4/ip_local_port_range").startswith("1024"):
                nftables.put_table(table, "podling", [firewall.notrack_output_chain()], owned=False)
                set_sysctls(_NODE_SYSCTLS)

    def _set_up_namespace(self) -> None:
        with self.namespace.entered(), netlink.connect(netlink.NETFILTER) as table:
            set_sysctls(_ROUTER_SYSCTLS | _BRIDGE_SYSCTLS)
            nftables.put_table(table, "podling", [firewall.divert(_DIVERTED)], owned=False)
        mtu = self._outside_mtu()
        outside = Link(link_name(self.network), mac_of(self.host_address), mtu)
        self.host.add_veth(outside, Link(UPLINK, mac_of(self.address), mtu), self.namespace)
        self.inside.set_up("lo")
        uplink = self.inside.set_up(UPLINK)
        self.inside.put_address(uplink, IPv4Interface(self.address))
        self.inside.put_route(Route(DEFAULT, uplink, self.host_address))
        self.inside.put_route(Route(DEFAULT, LOOPBACK, table=_DIVERTED, local=True))
        self.inside.add_mark_rule(_DIVERTED, _DIVERTED)
        if self.has_services:
            self._put_service_routes()

    def _put_service_routes(self) -> None:
        for addresses in self.service_ranges:
            self.inside.put_route(Route(addresses, LOOPBACK, table=LOCAL_TABLE, local=True))

    def _set_up_host(self, owner: str) -> None:
        name = link_name(self.network)
        set_sysctls({f"ipv6/conf/{name}/disable_ipv6": 1})
        link = self.host.set_up(name, alias=owner)
        try:
            self._put_host_rules(link)
        except PermissionError:  # The earlier steps succeeded, so no privilege is missing.
            text = f"another process still owns the nftables table {name}"
            raise BlockingIOError(errno.EAGAIN, text) from None
        self.repair()

    def _put_host_rules(self, link: int) -> None:
        nodes = IPv4Network((self.network[0xFE00], 24))
        self.put_rules(
            firewall.guard(self.ranges, link),
            firewall.ingress(self.ranges, link, self.address),
            firewall.egress(self.ranges),
            *firewall.notrack_chains(self.ranges),
            *(firewall.node_dns(nodes) if self.has_services else ()),
        )

    def _cluster_routes(self) -> list[Route]:
        link = self.link.index
        _services, _pods, *others = self.network.subnets(prefixlen_diff=2)
        routed = self.service_ranges if self.has_services else []
        return [
            # Packets to unassigned addresses must not leave the machine by the default route.
            *(Route(each, link) for each in self.ranges),
            Route(IPv4Network(self.address), link, table=LOCAL_TABLE),
            *(Route(each, link, self.address, self.host_address, LOCAL_TABLE) for each in routed),
            *(self.local_route(each) for each in (self.services, *others) if each not in routed),
        ]

    def _node_routes(self, pods: IPv4Network) -> list[Route]:
        # The first address is excluded for the same reason as in `add_node`.
        own = map(self.local_route, pods.address_exclude(IPv4Network(pods[1])))
        attached = (
            route.destination.network_address
            for route in self.inside.routes()
            if route.destination.prefixlen == 32 and route.destination.subnet_of(pods)
        )
        return [*own, *(self._host_route(pod, source=pods[1]) for pod in attached)]

    def _outside_mtu(self) -> int:
        defaults = (route for route in self.host.routes() if route.destination == DEFAULT)
        return min([ETHERNET_MTU, *(self.host.link(one.link).mtu for one in defaults if one.link)])


def _bridge_name(pods: IPv4Network) -> str:
    return "bridge{2}-{3}".format(*pods.network_address.packed)
