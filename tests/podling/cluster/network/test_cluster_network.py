"""The networks and pools that a new cluster may ask for."""

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.network import cluster_network


@pytest.mark.parametrize(
    "text", ["10.1.0.0/17", "10.0.0.0/15", "172.32.0.0/16", "10.1.0.1/16", "a"]
)
def test_only_a_private_16_can_be_the_network(text):
    for good in ("10.255.0.0/16", "172.31.0.0/16", "192.168.0.0/16", "private"):
        cluster_network.is_rootless(good)
    with pytest.raises(LauncherError, match="or a private /16"):
        cluster_network.is_rootless(text)


@pytest.mark.parametrize("text", ["192.168.0.0/19", "0.0.0.0/24", "192.168.0.1/24", "::/120"])
def test_a_pool_is_a_small_range_of_real_addresses(text):
    cluster_network.check_pool("192.168.0.0/20")
    with pytest.raises(LauncherError, match="--load-balancer-pool"):
        cluster_network.check_pool(text)
