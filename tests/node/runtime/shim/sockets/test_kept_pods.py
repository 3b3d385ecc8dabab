"""What a pod on the loopback network can reach, and from which address."""

import os
import socket

import pytest

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Call, Direction, Rules
from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim import linux
from podling.node.shim_rules import ShimRules, read_reports
from tests.node.runtime.shim.sockets.kept_pods import (
    NET_BIND_SERVICE,
    OUTSIDE,
    POD,
    PRIVATE,
    kept,
    own_network,
    own_thread,
    refuse_copies,
)
from tests.node.runtime.shim.sockets.peers import (
    MACHINE,
    PEER,
    REFUSED,
    SERVICE,
    caller,
    permit,
    tcp,
    udp,
)
from tests.ports import free_ports


@pytest.fixture
def denials(tmp_path):
    """Isolates POD, and returns a function that gives the denials since it was last called."""
    permits = (permit(POD, PEER, "TCP", 7001), permit(POD, PEER, "UDP", 7002))
    rules = Rules(
        egress=Direction(AddressSet.of([parse(POD)]), permits),
        ingress=Direction(AddressSet.of([parse(POD)]), (permit(PEER, POD, "UDP", 7003),)),
        frontends=(permit(POD, SERVICE, "TCP", 7004), permit(PEER, SERVICE, "TCP", 7005)),
    )
    os.mkfifo(tmp_path / "denials")
    ShimRules(tmp_path).write(rules, tmp_path / "denials")
    with open(tmp_path / "denials", "r+b", buffering=0) as pipe:
        os.set_blocking(pipe.fileno(), False)
        yield lambda: list(read_reports(pipe.read() or b""))


def denied(destination, protocol, port):
    return [Call(parse(POD), parse(destination), protocol, port)]


@own_network
async def test_a_policy_refuses_and_reports_the_connections_that_it_does_not_permit(
    tmp_path, denials
):
    async with kept(tmp_path) as pod:
        for address, port, is_allowed in (
            (PEER, 7001, True),
            (PEER, 7002, False),
            (SERVICE, 7004, True),
            (SERVICE, 7005, False),
            (OUTSIDE, 7001, False),
        ):
            with tcp(address, port) as server:
                outcome = await pod.ask(f"new(TCP).connect({address, port})")
                if is_allowed:
                    assert (outcome, caller(server), denials()) == ("None", POD, [])
                else:
                    assert (outcome, denials()) == (REFUSED, denied(address, "TCP", port))
        own = await pod.ask("stream(ANY, 7006, None, LOCALHOST)")
        assert own == "('127.0.0.1', True)", "no policy applies to localhost"
        with tcp(PEER, 7002):
            early = f"socket.socket().sendto(b'!', socket.MSG_FASTOPEN, {PEER, 7002})"
            assert await pod.ask(early) == REFUSED, "TCP Fast Open is a way around the policy"


@own_network
async def test_a_policy_lets_only_permitted_datagrams_and_replies_out(tmp_path, denials):
    async with kept(tmp_path) as pod:
        with udp(PEER, 7002) as permitted, udp(PEER, 7001):
            assert await pod.ask(f"(client := new(UDP)).sendto(b'!', {PEER, 7002})") == "1"
            assert (caller(permitted), denials()) == (POD, [])
            assert await pod.ask(f"client.sendto(b'!', {PEER, 7001})") == REFUSED
            assert denials() == denied(PEER, "UDP", 7001)
            assert await pod.ask(f"server(UDP, ANY, 7003).sendto(b'!', {PEER, 7001})") == "1"
            assert await pod.ask(f"server(UDP, ANY, 7004).sendto(b'!', {PEER, 7001})") == REFUSED
            assert denials() == denied(PEER, "UDP", 7001)
        for port, reported in ((7001, []), (0, []), (65535, []), (53, denied(PEER, "UDP", 53))):
            assert await pod.ask(f"new(UDP).connect({PEER, port})") == REFUSED
            assert denials() == reported, "getaddrinfo connects UDP sockets only to sort addresses"


@own_network
async def test_a_pod_whose_sockets_are_out_of_reach_has_its_addresses_overwritten(
    tmp_path, denials
):
    refuse_copies()
    async with kept(tmp_path) as pod:
        assert await pod.ask("(a := server(TCP, ANY, 7006)).getsockname()") == str((POD, 7006))
        assert await pod.ask("(b := server(TCP, 'only::', 7006)).getsockname()[0]") == "::1"
        assert await pod.ask("server(TCP, '::', 7007).getsockname()[0]") == f"::ffff:{POD}"
        assert await pod.ask("server(TCP, ANY).getsockname()[0]") == "0.0.0.0"
        assert await pod.ask("reached({'own': a}, TCP, LOCALHOST, 7006)") == "own"
        datagram = "reached({'own': server(UDP, ANY, 7006)}, UDP, LOCALHOST, 7006)"
        assert await pod.ask(datagram) == "own"
        with tcp(PEER, 7001), tcp(PEER, 7009):
            assert await pod.ask(f"new(TCP).connect({PEER, 7001})") == "None"
            assert await pod.ask(f"new(TCP).connect({PEER, 7009})") == REFUSED
        assert denials() == denied(PEER, "TCP", 7009)


@pytest.fixture
def port():
    return free_ports(1)[0]


@pytest.mark.also_as_root
@own_thread
async def test_lent_sockets_are_redirected_and_closed_with_the_pods(tmp_path, port):
    address = f"127.1.{100 + os.getpid() // 250 % 100}.{1 + os.getpid() % 250}"
    refuse_copies()
    async with kept(tmp_path, address, lends=True) as pod:
        with tcp(address) as server:
            await pod.ask(f"(client := new(TCP)).connect({server.getsockname()})")
            connection, (source, _) = server.accept()
            with connection:
                await pod.ask("client.close()")
                assert (source, connection.recv(1, socket.MSG_DONTWAIT)) == (address, b"")
        for kind in ("TCP", "UDP", "UDP"):
            bound = await pod.ask(f"server({kind}, ANY, {port}).getsockname()")
            assert bound == str((address, port)), "a closed socket must not keep its port"
        assert await pod.ask(f"copied('dup', {port})") == str(
            ((b"!", [], 0, ("127.0.0.1", port)), True)
        )
        assert await pod.ask("inheritance(TCP, 0)") == "(True, True)"
        assert await pod.ask("inheritance(UDP, os.O_CLOEXEC | os.O_NONBLOCK)") == "(False, False)"


@own_network
async def test_the_machines_servers_are_reached_by_its_name_and_not_by_localhost(tmp_path):
    async with kept(tmp_path) as pod:
        with tcp("0.0.0.0", 7001), tcp("127.0.0.1", 7002) as stream, udp("127.0.0.1", 7002) as echo:
            for port in (7001, 7002):
                assert await pod.ask(f"refused({port})") == REFUSED
            assert await pod.ask(f"new(TCP).connect({MACHINE, 7002})") == "None"
            assert caller(stream)
            await pod.ask(f"(client := new(UDP)).sendto(b'!', {MACHINE, 7002})")
            echo.sendto(*echo.recvfrom(9))
            assert await pod.ask("client.recvfrom(9)") == str((b"!", (MACHINE, 7002)))


@own_network
async def test_with_host_network_localhost_is_the_machines_and_servers_are_the_nodes(tmp_path):
    async with kept(tmp_path, sockets={"host_network": True}) as pod:
        assert await pod.ask("(a := server(TCP, ANY, 7001)).getsockname()[0]") == POD
        assert await pod.ask("server(TCP, LOCALHOST, 7002).getsockname()[0]") == "127.0.0.1"
        assert await pod.ask("reached({'own': a}, TCP, LOCALHOST, 7001)") == "own"
        for address, port in (("127.0.0.1", 7001), ("127.0.0.1", 7003), ("0.0.0.0", 7004)):
            with tcp(address, port) as server:
                assert await pod.ask(f"refused({port})") == "None"
                assert caller(server) == "127.0.0.1"
        for source, seen in ((None, POD), ("127.0.0.1", "127.0.0.1")):
            with tcp(PEER) as server:
                await pod.ask(f"new(TCP, {source!r}).connect({server.getsockname()})")
                assert caller(server) == seen


@own_network
async def test_in_a_private_network_a_pod_calls_the_machines_addresses_from_its_own(tmp_path):
    async with kept(tmp_path, PRIVATE) as pod:
        with tcp(OUTSIDE, 7001) as stream, udp(OUTSIDE, 7001) as datagrams:
            await pod.ask(f"new(TCP).connect({OUTSIDE, 7001})")
            await pod.ask(f"new(UDP).sendto(b'!', {OUTSIDE, 7001})")
            assert (caller(stream), caller(datagrams)) == (PRIVATE, PRIVATE)
        with tcp("127.0.0.9", 7001) as loopback:
            await pod.ask("new(TCP).connect(('127.0.0.9', 7001))")
            assert caller(loopback) == "127.0.0.1"


@own_network
async def test_listeners_are_recorded_for_other_machines_and_for_probes(tmp_path):
    records = ListenRecords(tmp_path)
    async with kept(tmp_path) as pod:
        for host, port in (("127.0.0.1", 7001), ("0.0.0.0", 7002)):
            await pod.ask(f"(a := server(TCP, {host!r}, {port}))")
            inode = int(await pod.ask("os.fstat(a.fileno()).st_ino"))
            assert records.latest == str(inode)
            assert records.on_localhost(POD, port) == (inode if host == "127.0.0.1" else 0)
            assert records.owner(port, inode) == "", "it is bound to one address only"


@pytest.mark.parametrize(("guards", "expected"), [(True, "EACCES"), (False, "1023")])
@own_network
async def test_a_guarded_low_port_is_not_bound_with_the_shims_privilege(tmp_path, guards, expected):
    linux.withhold_capability(NET_BIND_SERVICE)
    async with kept(tmp_path, guards_low_ports=guards) as pod:
        assert await pod.ask("server(TCP, ANY, 1023).getsockname()[1]") == expected
        assert await pod.ask("server(TCP, ANY, 1024).getsockname()[1]") == "1024"
        assert await pod.ask("bound_to(TCP, ANY)") == POD
