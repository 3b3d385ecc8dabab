from ipaddress import ip_address

import pytest

from podling.connect import replicas
from podling.connect.access import Address, target_of
from podling.controlplane.clusterpb.cluster_pb2 import Replica, StatusResponse


def target(server, *hosts, has_token=False):
    seeds = [Address(ip_address(server), 1)]
    status = StatusResponse(
        replicas=[Replica(grpc_address=f"{host}:2", api_address=f"{host}:1") for host in hosts]
    )
    return target_of([*seeds, *replicas.addresses_in(status, seeds, has_token=has_token)])


def test_a_certificate_goes_to_the_grpc_port_and_a_token_to_the_rest_port():
    hosts = "10.0.0.1", "10.0.0.2"
    assert target("10.0.0.1", *hosts) == "ipv4:10.0.0.1:1,10.0.0.1:2,10.0.0.2:2"
    assert target("10.0.0.1", *hosts, has_token=True) == "ipv4:10.0.0.1:1,10.0.0.2:1"


@pytest.mark.parametrize("host", ["127.5.255.1", "0.0.0.0", "[::1]", "[::ffff:127.0.0.1]"])
def test_only_a_server_on_loopback_can_name_an_address_there(host):
    assert target("10.0.0.1", host) == "ipv4:10.0.0.1:1"
    assert target("127.5.0.1", host).endswith(":2")


def test_what_is_not_an_address_is_skipped():
    assert target("10.0.0.1", "", "localhost", "[") == "ipv4:10.0.0.1:1"


def test_both_families_fit_into_one_target():
    assert target("fd00::1", "10.0.0.2") == "ipv6:[fd00::1]:1,[::ffff:10.0.0.2]:2"
