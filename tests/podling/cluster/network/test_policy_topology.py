"""What NetworkPolicies take the addresses of a cluster for."""

from dataclasses import replace

from podling.cluster.network.policy_topology import topology
from podling.cluster.state.cluster_file import MachineEntry
from podling.firewall.address_sets import parse
from tests.podling.cluster.served import CLUSTER


def test_nodes_serve_names_and_node_ports_but_a_machine_has_its_ports_at_its_own_address():
    alone = topology(CLUSTER)
    for address, is_node in ("127.1.254.0", True), ("127.1.254.255", True), ("127.1.255.0", False):
        assert (parse(address) in alone.dns_servers) == is_node
    assert alone.node_port_addresses == alone.dns_servers and alone.dns_ports == {53, 10053}
    joined = topology(replace(CLUSTER, machine=MachineEntry("a", "127.1.2.1", "uid", False)))
    assert parse("127.1.2.1") in joined.node_port_addresses
    assert parse("127.1.254.1") not in joined.node_port_addresses
