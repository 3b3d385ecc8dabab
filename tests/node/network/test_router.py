"""Pods with and without a namespace, their machine, and the world outside."""

import asyncio
import errno
import os
import random
import select
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network.cluster_network import AUTO, ClusterNetwork
from podling.node.network import shared_router
from podling.node.network.firewall import NODE_DNS_PORT
from podling.node.network.host_ports import HostPort
from podling.node.network.kernel import netlink, nftables
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.router import Router
from podling.node.network.virtual_addresses import LocalRoutes
from tests.node.network.conftest import MACHINE, OUTSIDE, ip
from tests.waiting import eventually, until

NETWORK = IPv4Network("10.44.0.0/16")
KINDS = pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM], ids=["tcp", "udp"])
Places = dict[str, tuple[Namespace, str]]


@pytest.fixture
async def places(machine: Namespace, outside: Namespace) -> AsyncIterator[Places]:
    """Pods a and b on one node, c on another; a has the host port 8000."""
    found = {
        "machine": (machine, MACHINE),
        "outside": (outside, OUTSIDE),
    }
    with ExitStack() as stack:
        router = stack.enter_context(closing(Router.create(NETWORK, "test")))
        found["service"] = router.namespace, "10.44.0.9"
        one, two = (BridgeNetwork(router, [f"10.44.{n}.0/24"]) for n in (65, 66))
        router.hide_machine(one.range)
        for name, node in (("a", one), ("b", one), ("c", two), ("process", one), ("gone", one)):
            ports = [HostPort(each, "", 8000, 80) for each in ("TCP", "UDP") if name == "a"]
            attached = await node.attach(name, ports, own_namespace=name != "process")
            if attached.namespace:
                stack.callback(attached.namespace.close)
            found[name] = attached.namespace or machine, attached.addresses[0]
        await one.detach("gone")
        for name in "abc":  # A new link can lose its first packets, and only TCP repeats them.
            source_seen(found[name][0], found["outside"], socket.SOCK_STREAM)
        yield found
        await one.close()


def socket_in(namespace: Namespace, kind: int) -> socket.socket:
    with namespace.entered():
        made = socket.socket(type=kind)
    made.settimeout(30)
    return made


def source_seen(
    client: Namespace, server: tuple[Namespace, str], kind: int, at: tuple[str, int] | None = None
) -> str:
    """Exchange more than fits a packet with port 80; returns who the server saw."""
    payload = bytes(5000)
    with socket_in(client, kind) as calling, socket_in(server[0], kind) as serving:
        serving.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        serving.bind((server[1], 80))
        if kind == socket.SOCK_STREAM:
            serving.listen()
        calling.connect(at or (server[1], 80))
        if kind == socket.SOCK_STREAM:
            accepted, source = serving.accept()
            with accepted:
                accepted.sendall(payload)
        else:
            calling.send(payload)
            source = serving.recvfrom(1)[1]
            serving.sendto(payload, source)
        with calling.makefile("rb") as answer:
            assert answer.read(len(payload)) == payload
    return str(source[0])


@KINDS
async def test_who_reaches_whom_and_with_which_address(places: Places, kind: int) -> None:
    for server in ("b", "c", "process", "service", "machine"):
        assert source_seen(places["a"][0], places[server], kind) == places["a"][1], server
    assert source_seen(places["machine"][0], places["c"], kind) == "10.44.66.1"
    assert source_seen(places["a"][0], places["outside"], kind) == MACHINE
    assert Path("/proc/sys/net/ipv4/conf/eth0/forwarding").read_text() == "0\n"  # noqa: ASYNC240


@KINDS
async def test_a_host_port_keeps_the_address_of_the_client(places: Places, kind: int) -> None:
    for client, called in (("outside", MACHINE), ("b", "10.44.254.1"), ("machine", MACHINE)):
        seen = await asyncio.get_running_loop().run_in_executor(
            None, source_seen, places[client][0], places["a"], kind, (called, 8000)
        )
        assert seen == places[client][1]


def server_at(unbound: socket.socket, address: str, port: int) -> socket.socket:
    unbound.bind((address, port))
    if unbound.type == socket.SOCK_STREAM:
        unbound.listen()
    return unbound


def reaches(client: Namespace, address: tuple[str, int], server: socket.socket) -> bool:
    """Whether this server gets a call and can answer it, as opposed to a refusal."""
    with socket_in(client, server.type) as calling, suppress(ConnectionRefusedError):
        calling.connect(address)
        if server.type == socket.SOCK_STREAM:
            server.settimeout(30)
            server.accept()[0].close()
            return True
        calling.send(b"?")
        if server in select.select([calling, server], [], [], 30)[0]:
            server.sendto(*server.recvfrom(1))
        return calling.recv(1) == b"?"
    return False


@KINDS
@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_INET6])
async def test_the_machine_s_server_answers_for_no_pod_and_no_service(places, kind, family):
    nobody = [places[name][1] for name in ("b", "process", "gone", "service")]
    with server_at(socket.socket(family, kind), "", 5432) as server:
        for client in (places["a"][0], places["machine"][0]):
            for address in (*nobody, "10.44.128.1", "10.44.252.255"):
                assert not reaches(client, (address, 5432), server), address
        assert reaches(places["a"][0], ("10.44.65.1", 5432), server)


async def test_a_pod_without_a_namespace_gets_replies_on_all_addresses(places):
    with server_at(socket_in(places["machine"][0], socket.SOCK_DGRAM), "", 0) as client:
        with socket_in(places["a"][0], socket.SOCK_DGRAM) as server:
            server.sendto(b"!", (places["process"][1], client.getsockname()[1]))
        assert client.recv(1) == b"!"


@KINDS
@pytest.mark.parametrize("address", ["10.96.0.1", "10.44.128.1", "10.44.252.255"])
def test_a_service_leaves_its_port_to_the_machine_and_is_reached_from_it(machine, kind, address):
    with closing(Router.create(NETWORK, "test")) as router:
        router.use_subnets(IPv4Network("10.96.0.0/12"), router.pods)
        with (
            server_at(router.socket_for(address, kind), address, 22) as service,
            server_at(router.socket_for("10.44.254.1", kind), "", 22) as own,
        ):
            assert reaches(machine, (address, 22), service)
            assert reaches(machine, ("127.0.0.1", 22), own)


@KINDS
async def test_a_node_answers_at_port_53_although_the_machine_has_it(places, kind):
    with (
        server_at(socket.socket(type=kind), "10.44.254.2", NODE_DNS_PORT) as node,
        server_at(socket.socket(type=kind), "", 53) as own,
    ):
        for client in ("a", "machine"):
            assert reaches(places[client][0], ("10.44.254.2", 53), node)
        assert reaches(places["a"][0], ("10.44.65.1", 53), own)


async def test_a_pod_that_is_gone_refuses_at_once(places: Places) -> None:
    for client in ("a", "machine"):
        with socket_in(places[client][0], socket.SOCK_STREAM) as calling:
            assert calling.connect_ex((places["gone"][1], 80)) == errno.ECONNREFUSED


async def test_a_neighbour_reaches_nothing_of_the_cluster(places: Places) -> None:
    for namespace, address in (places["a"], places["process"], places["service"]):
        with socket_in(namespace, socket.SOCK_DGRAM) as serving:
            serving.bind((address, 81))
            for client in ("outside", "b"):
                with socket_in(places[client][0], socket.SOCK_DGRAM) as calling:
                    calling.sendto(client.encode(), (address, 81))
            assert serving.recv(100) == b"b"


HOLDER = """
import ipaddress, pathlib, sys
from podling.node.network import shared_router
router = shared_router.acquire(ipaddress.IPv4Network("10.44.0.0/16"), pathlib.Path(sys.argv[1]))
print(router.link.index, flush=True)
sys.stdin.read()
"""


@pytest.mark.release
async def test_the_network_lasts_until_its_last_holder_is_killed(
    machine: Namespace, tmp_path: Path
) -> None:
    before, holders, links = ip("link", "route show table all"), [], set()
    for _ in range(3):
        holder = await asyncio.create_subprocess_exec(
            sys.executable, "-c", HOLDER, tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert holder.stdout
        links.add(int(await holder.stdout.readline()))
        for earlier in holders:
            earlier.kill()
            await earlier.communicate()
        holders = [holder]
    assert len(links) == 1
    with pytest.raises(FileExistsError, match="in use by another cluster"):
        shared_router.acquire(NETWORK, tmp_path / "other")
    holder.kill()
    await holder.communicate()
    await until(lambda: ip("link", "route show table all") == before, "all to be removed")
    Router.create(NETWORK, "its table is gone too, or could not be written").close()


def test_a_network_is_set_up_again_while_its_killed_holders_are_still_ending(machine, tmp_path):
    # The kernel takes a dying process's descriptors away some time before it closes them.
    ending = shared_router.acquire(NETWORK, tmp_path / "run" / "network")
    (tmp_path / "run" / "network" / str(os.getpid())).unlink()
    old = ending.link.index
    network = ClusterNetwork(Layout(tmp_path), random.Random(0), pytest.fail)
    with closing(network), ThreadPoolExecutor() as threads:
        holding = threads.submit(network.hold, str(NETWORK))
        with closing(ending):
            eventually(lambda: old not in dict(socket.if_nameindex()), 30, lambda: "an attempt")
            with pytest.raises(TimeoutError):
                holding.result(0.3)
        holding.result()
        assert "podling10-44" in ip("link")


def test_clusters_get_networks_that_the_machine_does_not_use(
    outside: Namespace, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", "/dev/null")  # Both try the same order.
    ip(f"route add 10.0.0.0/9 via {OUTSIDE}")
    one, two = (ClusterNetwork(Layout(tmp_path / n), random.Random(0), pytest.fail) for n in "ab")
    with closing(one), closing(two):
        chosen = {IPv4Network(each.choose(AUTO)) for each in (one, two)}
    assert len(chosen) == 2
    assert all(network.subnet_of(IPv4Network("10.128.0.0/9")) for network in chosen)


@pytest.mark.parametrize(("chain", "hook"), [("INPUT", 1), ("FORWARD", 2), ("OUTPUT", 3)])
def test_behind_a_firewall_a_cluster_falls_back_to_loopback(
    machine: Namespace, tmp_path: Path, chain: str, hook: int
) -> None:
    with netlink.connect(netlink.NETFILTER) as connection:
        dropping = nftables.Chain(chain, hook, 0, [nftables.drop()])
        nftables.put_table(connection, "filter", [dropping], owned=False)
    said: list[str] = []
    assert ClusterNetwork(Layout(tmp_path), random.Random(0), said.append).choose(AUTO) == ""
    assert f"iptables -I {chain}" in said[0]
    assert "podling" not in ip("link")


@pytest.mark.parametrize("wanted", ["10.1.0.0/24", "8.8.0.0/16", "bridge", "192.168.0.0/16"])
def test_a_network_that_cannot_be_used_is_refused(
    outside: Namespace, tmp_path: Path, wanted: str
) -> None:
    with pytest.raises(LauncherError, match=wanted):
        ClusterNetwork(Layout(tmp_path), random.Random(0), pytest.fail).choose(wanted)


async def test_a_virtual_address_is_taken_over_and_ends_with_its_holder(
    machine: Namespace, outside: Namespace
) -> None:
    address = "192.168.7.240"
    with outside.entered():
        ip(f"neighbour add {address} dev eth0 lladdr 02:00:00:00:00:09 nud reachable")
    with closing(LocalRoutes()) as old, closing(LocalRoutes()) as new:
        old.add(address)
        new.add(address)
        old.remove(address)
        assert source_seen(outside, (machine, address), socket.SOCK_DGRAM) == OUTSIDE
    await until(lambda: address not in ip("route show table all"), "the route to be removed")
