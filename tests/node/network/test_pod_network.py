"""Addresses of the loopback network: in turn, never twice, and given back."""

import socket

import pytest

from podling.node.network.address_pool import NetworkError
from podling.node.network.host_ports import HostPort
from podling.node.network.pod_network import LoopbackNetwork


async def test_addresses_come_in_turn_and_rest_before_they_come_again() -> None:
    network = LoopbackNetwork(["127.9.65.0/29"])
    given = [(await network.attach(f"s{number}")).addresses[0] for number in range(5)]
    assert given == [f"127.9.65.{number}" for number in (2, 3, 4, 5, 6)]
    with pytest.raises(NetworkError, match=r"all 5 pod addresses of 127\.9\.65\.0/29 are in use"):
        await network.attach("s5")
    await network.detach("s1")
    await network.detach("unknown")
    assert (await network.attach("s6")).addresses == ("127.9.65.3",)
    await network.detach("s0")
    await network.detach("s6")
    assert (await network.attach("s7")).addresses == ("127.9.65.2",)


async def test_a_preferred_address_is_given_if_it_is_free_and_in_the_range() -> None:
    network = LoopbackNetwork(["127.9.65.0/24"])
    wishes = ["127.9.65.7", "127.9.65.7", "127.9.66.7", "127.9.65.1"]
    given = [await network.attach(f"s{n}", preferred=wish) for n, wish in enumerate(wishes)]
    assert [each.addresses[0] for each in given] == [f"127.9.65.{n}" for n in (7, 8, 9, 10)]


async def test_what_was_held_before_is_not_given_again() -> None:
    network = LoopbackNetwork(["127.9.65.0/24"])
    await network.restore("old", ["127.9.65.9"], ())
    await network.restore("stopped", (), ())
    assert (await network.attach("new")).addresses == ("127.9.65.10",)


async def test_without_a_range_it_says_so() -> None:
    network = LoopbackNetwork()
    assert "podCIDR" in network.trouble
    with pytest.raises(NetworkError, match="podCIDR"):
        await network.attach("s")
    network.configure(["127.9.65.0/24"])
    assert network.trouble == ""
    assert (await network.attach("s")).addresses == ("127.9.65.2",)


@pytest.mark.parametrize(
    ("cidr", "text"),
    [
        ("10.0.0.0/24", "loopback"),
        ("127.0.0.0/30", "too small"),
        ("nonsense", "not an IPv4 range"),
        ("127.0.0.1/24", "not an IPv4 range"),
    ],
)
def test_a_range_that_cannot_serve_is_refused(cidr: str, text: str) -> None:
    with pytest.raises(NetworkError, match=text):
        LoopbackNetwork([cidr])


async def test_a_host_port_in_use_is_named_and_leaves_nothing_open() -> None:
    network = LoopbackNetwork(["127.9.65.0/29"], node_address="127.1.0.6")
    with socket.create_server(("127.1.0.6", 0)) as taken:
        port = taken.getsockname()[1]
        ports = [HostPort(protocol, "", port, 80) for protocol in ("UDP", "TCP")]
        for number in range(6):
            with pytest.raises(NetworkError, match=f"hostPort 127.1.0.6:{port}/TCP: .* in use"):
                await network.attach(f"s{number}", ports)
    await network.attach("s", ports)
    await network.close()
