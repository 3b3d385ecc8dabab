"""Describes a cluster's addresses to the code that evaluates NetworkPolicies."""

from ipaddress import IPv4Network

from podling.cluster.network.addresses import DNS_PORT, DNS_PORT_UNPRIVILEGED
from podling.cluster.state.cluster_file import Cluster
from podling.firewall import address_sets
from podling.firewall.address_sets import AddressSet
from podling.node.runtime.shim.sockets import pod_addresses
from podling.proxy.policy.topology import Topology


def topology(cluster: Cluster) -> Topology:
    """Return the topology as this machine sees it. The layout is described in `addresses`."""
    network = IPv4Network(cluster.network)
    nodes = AddressSet.of_networks(IPv4Network((network[0xFE00], 24)))
    advertised = AddressSet.of(address_sets.parse(node.address) for node in cluster.nodes)
    return Topology(
        network,
        IPv4Network(cluster.pod_network),
        cluster.node_cidr_mask_size,
        str(pod_addresses.machine_address(network[0])),
        dns_servers=nodes,
        dns_ports=frozenset({DNS_PORT, DNS_PORT_UNPRIVILEGED}),
        node_port_addresses=advertised if cluster.machine else nodes,
    )
