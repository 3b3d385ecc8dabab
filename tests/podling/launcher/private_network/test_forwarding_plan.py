"""Which ports are forwarded between the machine and a rootless network."""

import pytest

from podling.cluster.state.cluster_file import VERSION, Cluster
from podling.launcher.private_network.forwarding_plan import to_cluster, to_machine

CLUSTER = Cluster(
    version=VERSION,
    cluster_id=1,
    network="10.44.0.0/16",
    api_address="127.9.0.1",
    api_port=6443,
    dns_address="10.44.0.10",
    timings="local",
    replicas=(),
    nodes=(),
    rootless_network=True,
)


@pytest.mark.parametrize(
    ("server", "listeners"),
    [
        ("10.44.254.1", ["127.9.254.1"]),
        ("127.0.0.1", ["127.0.0.1"]),
        ("0.0.0.0", []),
        ("192.168.1.5", []),
    ],
)
def test_the_machine_listens_only_on_loopback(server, listeners):
    assert [each.address for each in to_cluster(CLUSTER, [(server, 80, "TCP")])] == listeners


@pytest.mark.parametrize(
    ("server", "listeners"),
    [
        (("0.0.0.0", 80, "TCP"), ["127.0.0.1", "10.44.253.1"]),
        (("127.0.0.1", 5000, "TCP"), ["127.0.0.1"]),
        (("127.0.0.53", 53, "UDP"), ["127.0.0.53"]),
        (("127.10.0.1", 6443, "TCP"), []),
        (("0.0.0.0", 40000, "UDP"), []),
    ],
)
def test_the_machines_loopback_servers_stay_on_loopback(server, listeners):
    assert [each.address for each in to_machine(CLUSTER, [server])] == listeners
