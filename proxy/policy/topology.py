"""What the addresses of a cluster stand for, as far as policies are concerned. Pure."""

from dataclasses import dataclass
from functools import cached_property
from ipaddress import IPv4Network

from podling.firewall.address_sets import AddressSet
from podling.proxy.pods import Pod

INGRESS_PROXY, CLUSTER_DNS = -1, -2
"""The numbers of the built-in servers, which count as pods but have no address of their own."""
DNS_PORT = 53
_LOOPBACK = IPv4Network("127.0.0.0/8")


@dataclass(frozen=True)
class Topology:
    """The division of a cluster's network."""

    network: IPv4Network
    pod_network: IPv4Network
    node_prefix: int
    """The prefix length of each node's pod CIDR."""
    machine_address: str
    """The address of `host.podling.internal`. An `ipBlock` matches the built-in servers by it."""
    dns_servers: AddressSet
    dns_ports: frozenset[int]
    """The ports on which those servers really listen."""
    node_port_addresses: AddressSet
    """The addresses at which this machine's nodes listen on node ports."""

    @cached_property
    def pod_addresses(self) -> AddressSet:
        """The addresses that pods can get. The first two of each node's range are the node's."""
        first, size = int(self.pod_network[0]), 1 << 32 - self.node_prefix
        starts = range(first, first + self.pod_network.num_addresses, size)
        return AddressSet.of_ranges((start + 2, start + size) for start in starts)

    @cached_property
    def nodes(self) -> AddressSet:
        """The addresses from which the cluster's machines call pods, which is always allowed."""
        return (
            AddressSet.of_networks(self.network, self.pod_network, _LOOPBACK) - self.pod_addresses
        )

    @cached_property
    def built_in_pods(self) -> dict[int, Pod]:
        dns_ports = {("dns", "UDP"): DNS_PORT, ("dns-tcp", "TCP"): DNS_PORT}
        ingress = {"app.kubernetes.io/name": "podling-ingress"}
        address, namespace = self.machine_address, "kube-system"
        return {
            INGRESS_PROXY: Pod(address, namespace, "podling-ingress", ingress, {}),
            CLUSTER_DNS: Pod(address, namespace, "kube-dns", {"k8s-app": "kube-dns"}, dns_ports),
        }
