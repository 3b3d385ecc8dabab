"""Links and routes mean the same to Podling and to iproute2."""

import errno
from contextlib import closing
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

import pytest

from podling.node.network.kernel.rtnetlink import DEFAULT, Link, Route, RouteSocket
from tests.node.network import judges
from tests.node.network.conftest import MACHINE, OUTSIDE, ip
from tests.node.network.judges import fails

FAR = IPv4Network("10.1.0.0/16")
GATEWAY = IPv4Address(OUTSIDE)
SOURCE = IPv4Address(MACHINE)


@pytest.fixture
def host(machine):
    with closing(RouteSocket()) as made:
        yield made


def test_a_link_is_found_by_name_and_index_until_it_is_deleted(host):
    ip("link add one index 7 address 02:00:00:00:00:01 mtu 1400 type bridge")
    assert host.link("one") == host.link(7) == Link("one", b"\2\0\0\0\0\1", 1400, 7)
    assert host.set_up("one", alias="mine") == 7
    link = host.find_link("one")
    assert link.alias == judges.links()["one"]["ifalias"] == "mine"
    for _ in range(2):
        host.delete_link(link)
        assert host.find_link("one") is None


def test_routes_are_written_read_and_deleted(host, outside):
    link = judges.links()["eth0"]["ifindex"]
    for route, text in {
        Route(FAR, link): f"{FAR} dev eth0 scope link",
        Route(FAR, link, GATEWAY, SOURCE): f"{FAR} via {OUTSIDE} dev eth0 src {MACHINE} onlink",
        Route(FAR, link, table=9, local=True): f"local {FAR} dev eth0 table 9 scope host",
    }.items():
        host.put_route(route)
        host.put_route(route)
        assert judges.routes() == {text}
        assert {route, Route(DEFAULT, link, GATEWAY)} <= set(host.routes())
        for _ in range(2):
            host.delete_route(Route(FAR, 0, table=route.table, local=route.local))
        assert not judges.routes()
    assert host.route_to(FAR[1]) == Route(IPv4Network(FAR[1]), link, GATEWAY, SOURCE)
    ip(f"route add blackhole {FAR}")
    assert Route(FAR, 0) in host.routes()


def test_an_error_says_what_was_tried(host):
    for number, what, call, *arguments in (
        (errno.ENODEV, "find link 99", host.link, 99),
        (errno.ERANGE, f"find link {'x' * 20}", host.find_link, "x" * 20),
        (errno.ENODEV, "bring link none up", host.set_up, "none"),
        (errno.EOPNOTSUPP, "delete link lo", host.delete_link, host.link("lo")),
        (errno.EEXIST, "add bridge lo", host.add_bridge, Link("lo", b"", 1500)),
        (errno.ENODEV, f"add address {MACHINE}/32", host.put_address, 99, IPv4Interface(MACHINE)),
        (errno.ENODEV, f"add a route to {FAR}", host.put_route, Route(FAR, 99)),
        (errno.ENETUNREACH, f"find a route to {OUTSIDE}", host.route_to, GATEWAY),
        (errno.ENODEV, f"add neighbour {OUTSIDE}", host.put_neighbour, 99, GATEWAY),
    ):
        with fails(number, what):
            call(*arguments)
