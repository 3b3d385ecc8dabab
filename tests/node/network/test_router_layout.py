"""All links, addresses, routes and settings of a router, as iproute2 shows them."""

import os
import subprocess
from contextlib import closing
from ipaddress import IPv4Interface, IPv4Network

import pytest

from podling.node.network.kernel import netlink, nftables
from podling.node.network.kernel.namespaces import set_sysctls
from podling.node.network.router import Router
from tests.node.network import judges
from tests.node.network.conftest import NETWORK, TCP, ip
from tests.waiting import eventually

PODS = IPv4Network("10.44.65.0/29")
POD = IPv4Interface("10.44.65.2/29")
SERVICES = ["0.0/18", "128.0/18", "192.0/19", "224.0/20", "240.0/21", "248.0/22", "252.0/24"]
LINK = "dev podling10-44 table local"
BASE = {"10.44.0.0/16 dev podling10-44 scope link", f"10.44.253.2 {LINK} scope link"}


def local(*ends):
    return {f"local 10.44.{each} {LINK} scope host src 10.44.253.1" for each in ends}


def routed(source, *ends):
    return {f"10.44.{each} via 10.44.253.2 {LINK} src 10.44.{source} onlink" for each in ends}


def interfaces():
    """Return the addresses of each link that is up."""
    return {
        name: [f"{each['local']}/{each['prefixlen']}" for each in link["addr_info"]]
        for name, link in judges.links().items()
        if "UP" in link["flags"]
    }


def test_the_machine_routes_services_and_pods_to_the_router_also_after_a_repair(router):
    empty = BASE | routed("253.1", *SERVICES) | local("192.0/18", "65.0", "65.2/31", "65.4/30")
    router.add_node(PODS)
    router.add_node(PODS)
    with closing(router.add_pod(POD, "a")):
        for damage in ("", "link set podling10-44 down", "address flush podling10-44"):
            ip(damage)
            assert router.repair(PODS) == bool(damage)
            assert judges.routes() == empty | routed("65.1", "65.2")
            assert interfaces()["podling10-44"] == ["10.44.253.1/32", "10.44.65.1/32"]
        router.remove_pod(POD.ip)
        assert not router.repair(PODS)
        assert judges.routes() == empty
    link = judges.links()["podling10-44"]
    assert (link["ifalias"], link["address"], link["mtu"]) == ("test", "0a:58:0a:2c:fd:01", 1500)
    for name in ("ipv4/conf/podling10-44/forwarding", "ipv6/conf/podling10-44/disable_ipv6"):
        assert judges.sysctl(name) == "1"


def test_a_pod_and_the_router_know_each_other_without_arp(router):
    router.add_node(PODS)
    with closing(router.add_pod(POD, "0123456789abcdef")) as pod, pod.entered():
        assert interfaces() == {"lo": ["127.0.0.1/8", "::1/128"], "eth0": [str(POD)]}
        assert judges.lines(ip("route", "neighbour")) == {
            "default via 10.44.253.2 dev eth0 proto static onlink",
            "10.44.253.2 dev eth0 lladdr 0a:58:0a:2c:fd:02 PERMANENT",
        }
        assert judges.sysctl("ipv4/ip_unprivileged_port_start") == "0"
        assert judges.sysctl("ipv4/ping_group_range") == "0 2147483647"
        with router.namespace.entered():
            own = ["10.44.253.2/32"]
            veth = "veth56789abcdef"
            assert interfaces() == {
                "lo": ["127.0.0.1/8"],
                "uplink": own,
                "bridge65-0": own,
                veth: [],
            }
            assert judges.routes() == {
                "default via 10.44.253.1 dev uplink onlink",
                "local default dev lo table 1 scope host",
                "10.44.65.2 dev bridge65-0 scope link",
                *(f"local 10.44.{each} dev lo table local scope host" for each in SERVICES),
            }
            assert judges.lines(ip("neighbour", "rule show table 1")) == {
                "10.44.65.2 dev bridge65-0 lladdr 0a:58:0a:2c:41:02 PERMANENT",
                "32765: from all fwmark 0x1 lookup 1",
            }
            entries = judges.lines(subprocess.check_output(["bridge", "fdb"], text=True))
            assert f"0a:58:0a:2c:41:02 dev {veth} sticky master bridge65-0 static" in entries
            assert judges.sysctl("ipv4/ip_local_port_range") == "1024 32767"
            assert judges.sysctl("ipv4/conf/bridge65-0/rp_filter") == "1"


@pytest.mark.parametrize(("way_out", "expected"), [(1400, 1400), (9000, 1500)])
def test_pods_get_the_mtu_of_the_way_out_up_to_that_of_ethernet(outside, way_out, expected):
    ip(
        f"link set eth0 mtu {way_out}",
        "link set lo mtu 1300",
        "route add blackhole default metric 9",
    )
    with closing(Router.create(NETWORK, "test")) as router:
        router.add_node(PODS)
        with closing(router.add_pod(POD, "a")) as pod, pod.entered():
            assert judges.links()["eth0"]["mtu"] == expected


@pytest.mark.parametrize("is_rootless", [False, True])
def test_without_root_services_stay_on_the_host_and_pods_own_their_network(
    machine, monkeypatch, is_rootless
):
    if is_rootless:
        monkeypatch.setenv("PODLING_ROOTLESS_UID", "1000")
    with closing(Router.create(NETWORK, "test")) as router:
        router.use_subnets(router.services, router.pods)
        router.hide_machine(PODS)
        assert (judges.routes() == BASE | local("0.0/18", "128.0/18", "192.0/18")) == is_rootless
        chains = judges.chains("ip podling10-44")
        assert ("dns-in" in chains) != is_rootless
        assert ("10.44.0.0/18" in str(chains["hide-machine65-0"])) == is_rootless
        with router.socket_for("10.44.0.9", TCP) as server:
            server.bind(("10.44.0.9", 80))
        router.add_node(PODS)
        with closing(router.add_pod(POD, "a")) as pod, judges.owner_of(pod) as owner:
            assert os.path.samefile(owner.path, "/proc/self/ns/user") != is_rootless


def test_subnets_that_the_machine_routes_are_refused(router):
    taken = IPv4Network("10.96.0.0/12")
    free = IPv4Network("10.244.0.0/16")
    ip("route add 10.97.0.0/24 dev lo")
    for subnets in ((taken, free), (free, taken)):
        with pytest.raises(FileExistsError, match=r"17\] the machine has a route to 10.97.0.0/24$"):
            router.use_subnets(*subnets)
    for _ in range(2):
        router.use_subnets(router.services, free)
    assert f"{free} dev podling10-44 scope link" in judges.routes()


def test_a_router_whose_table_is_still_owned_leaves_nothing_open(machine):
    with judges.no_descriptor_left(), netlink.connect(netlink.NETFILTER) as owner:
        nftables.put_table(owner, "podling10-44", [], owned=True)
        text = r"11\] another process still owns the nftables table podling10-44$"
        with pytest.raises(BlockingIOError, match=text):
            Router.create(NETWORK, "test")


def test_the_router_sends_no_redirects_follows_no_source_routes_and_limits_no_refusals(router):
    with router.namespace.entered():
        set_sysctls({"ipv4/conf/all/accept_source_route": 1})
    router.add_node(PODS)
    expected = {
        "conf/all/send_redirects": "0",
        "conf/bridge65-0/send_redirects": "0",
        "conf/all/accept_source_route": "0",
        "conf/all/rp_filter": "0",
        "icmp_ratelimit": "0",
        "tcp_tw_reuse": "1",
    }
    with router.namespace.entered():
        assert {name: judges.sysctl(f"ipv4/{name}") for name in expected} == expected


def test_the_machines_table_ends_with_the_router(machine):
    with closing(Router.create(NETWORK, "test")):
        assert judges.nft("list tables") == "table ip podling10-44\n"
    eventually(lambda: not judges.nft("list tables"), 30, lambda: "the table to go")
