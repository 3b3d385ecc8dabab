"""What the settings that name a node mean."""

from pathlib import Path

import pytest

from podling.cluster.config import extra_mounts, published_ports, reservations, subnets
from podling.kube.objects import quantity
from podling.node.host_paths import Mount


def test_reservations_add_up_for_each_node_and_resource():
    reserved = reservations.parse("a:cpu=1,a:memory=1Gi,b:cpu=2,a:cpu=500m")
    assert reserved["a"] == {"cpu": quantity.parse("1500m"), "memory": quantity.parse("1Gi")}
    assert reserved["b"] == {"cpu": quantity.parse("2")}


@pytest.mark.parametrize("entry", ["6443=api", "80=node-1:30080", "53=node-1:30053/udp"])
def test_a_port_is_published_only_on_localhost_unless_it_has_an_address(entry):
    published = published_ports.parse(f"{entry},192.0.2.1:{entry}")
    assert list(map(str, published)) == [f"127.0.0.1:{entry}", f"192.0.2.1:{entry}"]


def test_any_node_can_publish_the_api_but_only_its_own_ports():
    api, port = published_ports.parse("6443=api,80=node-2:30080")
    assert api.fits(["node-1"])
    assert not api.fits([])
    assert port.fits(["node-1", "node-2"])
    assert not port.fits(["node-1"])


def test_a_mount_is_read_only_if_it_says_so():
    assert extra_mounts.parse("a:/data=/srv:ro,a:/out=/srv")["a"] == [
        Mount(path=Path("/data"), source=Path("/srv"), read_only=True),
        Mount(path=Path("/out"), source=Path("/srv"), read_only=False),
    ]


@pytest.mark.parametrize(("pods", "prefix"), [(1, 24), (253, 24), (254, 23), (509, 23), (510, 22)])
def test_a_nodes_range_has_room_for_its_pods_beside_three_reserved_addresses(pods, prefix):
    assert subnets.node_prefix(pods) == prefix
