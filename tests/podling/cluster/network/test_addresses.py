"""The addresses of a cluster's members, as it grows, is restored and moves."""

from dataclasses import replace
from random import Random

import pytest

from podling.cluster.network import addresses
from podling.cluster.network.addresses import AddressError
from podling.cluster.state.cluster_file import MachineEntry
from tests.podling.cluster.served import CLUSTER
from tests.ports import free_ports


def test_a_new_node_takes_the_first_free_number_and_may_be_removed_again():
    added = addresses.another_node(replace(CLUSTER, nodes=CLUSTER.nodes[1:]))
    assert (added.name, added.address, added.autoscaled) == ("node-1", "127.1.254.1", True)
    assert addresses.another_node(CLUSTER).name == "node-3"


def test_no_address_of_the_cluster_goes_through_a_proxy():
    local = ["localhost", "127.0.0.1", "127.1.0.1"]
    assert addresses.unproxied(replace(CLUSTER, in_memory=True)) == local
    pooled = replace(CLUSTER, network="10.1.0.0/16", load_balancer_pool="192.0.2.0/28")
    assert addresses.unproxied(pooled) == [*local, "10.1.0.0/16", "192.0.2.0/28"]
    forwarded = replace(CLUSTER, network="10.1.0.0/16", rootless_network=True)
    assert addresses.unproxied(forwarded) == [*local, "127.1.0.0/16"]


@pytest.mark.parametrize(
    ("settings", "moves_in_place"),
    [
        ({}, True),
        ({"etcd_servers": "http://etcd:1"}, False),
        ({"etcd_servers": "http://etcd:1", "network": "10.1.0.0/16"}, True),
        ({"machine": MachineEntry("a", "192.0.2.1", "uid", False)}, False),
    ],
)
def test_a_taken_address_is_reported_with_the_way_to_move(settings, moves_in_place):
    cluster = replace(CLUSTER, api_port=free_ports(1)[0], **settings)
    assert not addresses.is_taken(cluster)
    with addresses.listen(cluster):
        assert addresses.is_taken(cluster)
        with pytest.raises(AddressError) as caught:
            addresses.listen(cluster)
    assert ("podling backup" not in str(caught.value)) == moves_in_place


def test_with_one_loopback_address_a_restored_cluster_keeps_its_network_and_block_of_ports():
    former = replace(CLUSTER, api_address="127.0.0.1", api_port=free_ports(8)[0])
    cluster, listener = addresses.design(2, 0, "local", Random(), lambda: 1, former)
    listener.close()
    assert (cluster.network, cluster.api_url) == (former.network, former.api_url)
    assert addresses.grpc_target(cluster) == f"127.0.0.1:{former.api_port + 1}"
    assert {each.address for each in cluster.replicas} == {"127.0.0.1"}
    used = [port for r in cluster.replicas for port in (r.api_port, r.peer_port, r.grpc_port)]
    assert len({former.api_port, former.api_port + 1, *used}) == 8, "two servers share a port"
