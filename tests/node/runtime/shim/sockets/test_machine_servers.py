"""What the pod of a project's user reaches if it shares the machine's network."""

import socket
from contextlib import ExitStack

import pytest

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Direction, Rules
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.protocol import MachineAccess, ProcessSpec
from podling.node.runtime.shim.sockets.machine_servers import MachineServers
from podling.node.shim_rules import ShimRules
from tests.node.runtime.shim.sockets.kept_pods import (
    NET_BIND_SERVICE,
    OUTSIDE,
    POD,
    kept,
    own_network,
)
from tests.node.runtime.shim.sockets.peers import (
    MACHINE,
    PEER,
    REFUSED,
    caller,
    permit,
    tcp,
    udp,
)

NODE = "127.1.254.1"
SEND = "new(UDP, ipv6={ipv6}).sendto(b'a', ({host!r}, {port}))"


def limited(folder, **access):
    spec = ProcessSpec(
        (), {}, "/", sandbox="a", address=POD, machine_access=MachineAccess(**access)
    )
    return kept(folder, machine=MachineServers(spec, ()))


async def call(pod, host, port):
    return await pod.ask(f"new(TCP, ipv6={':' in host}).connect(({host!r}, {port}))")


async def send(pod, host, port):
    return await pod.ask(SEND.format(ipv6=":" in host, host=host, port=port))


@own_network
async def test_no_address_of_the_machine_leads_to_its_servers(tmp_path):
    hosts = (MACHINE, "127.0.0.1", "127.0.0.2", "0.0.0.0", OUTSIDE, "2001:db8::1", NODE, PEER)
    both = socket.create_server(("::", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
    with both, udp("0.0.0.0", 7000):
        async with limited(tmp_path) as pod:
            for host in (*hosts, f"::ffff:{OUTSIDE}"):
                assert await call(pod, host, 7000) == REFUSED, host
                assert await send(pod, host, 7000) == REFUSED, host


@own_network
async def test_pods_services_and_allowed_ports_are_reached(tmp_path):
    with ExitStack() as stack:
        async with limited(tmp_path, openings=(("0.0.0.0/0", 7001), (OUTSIDE, 7002))) as pod:
            for bound, host, port in [
                (PEER, PEER, 7000),
                (NODE, NODE, 7000),
                ("127.0.0.1", MACHINE, 7001),
                (OUTSIDE, OUTSIDE, 7002),
            ]:
                servers = [stack.enter_context(each(bound, port)) for each in (tcp, udp)]
                assert (await call(pod, host, port), await send(pod, host, port)) == ("None", "1")
                assert all(map(caller, servers))
            with tcp("127.0.0.1", 7002):
                assert await call(pod, MACHINE, 7002) == REFUSED
            # The test's network has no route, so this error shows that the kernel got the call.
            assert await call(pod, "198.51.100.1", 80) == "ENETUNREACH"


@own_network
async def test_an_administrator_can_open_all_servers(tmp_path):
    with tcp("127.0.0.1", 7000) as server:
        async with limited(tmp_path, is_open=True) as pod:
            assert await call(pod, MACHINE, 7000) == "None"
            assert caller(server)


@own_network
async def test_a_udp_server_answers_a_client_of_the_machine(tmp_path):
    with udp("127.0.0.1") as client:
        async with limited(tmp_path) as pod:
            assert await send(pod, *client.getsockname()) == REFUSED
            await pod.ask("(own := server(UDP, ANY, 7000))")
            client.sendto(b"ping", (POD, 7000))
            assert await pod.ask("own.sendto(*own.recvfrom(9))") == "4"
            assert client.recv(9) == b"ping"


@own_network
async def test_only_a_client_s_port_gets_a_reply_past_the_policies(tmp_path):
    rules = Rules(ingress=Direction(AddressSet.of([parse(PEER)])))
    ShimRules(tmp_path).write(rules, tmp_path / "denials")
    async with limited(tmp_path) as pod:
        await pod.ask("(own := server(UDP, ANY, 7000))")
        assert await pod.ask(f"own.sendto(b'a', ({PEER!r}, 40000))") == "1"
        assert await pod.ask(f"own.sendto(b'a', ({PEER!r}, 8125))") == REFUSED


@own_network
async def test_the_real_number_of_a_low_port_does_not_get_past_the_policies(tmp_path):
    linux.remove_capabilities([NET_BIND_SERVICE])
    only = Direction(AddressSet.of([parse(PEER)]), (permit(POD, PEER, "TCP", 10080),))
    ShimRules(tmp_path).write(Rules(ingress=only), tmp_path / "denials")
    with tcp(PEER, 10080):  # This stands for the port 80 of a pod on another machine.
        async with limited(tmp_path) as pod:
            assert await call(pod, PEER, 10080) == REFUSED


@pytest.mark.parametrize("host", [OUTSIDE, PEER, "127.0.0.2"])
@own_network
async def test_it_listens_at_no_address_but_its_own(tmp_path, host):
    async with limited(tmp_path) as pod:
        assert await pod.ask(f"bound_to(TCP, {host!r})") == "EADDRNOTAVAIL"
        assert await pod.ask("bound_to(TCP, ANY)") == POD
