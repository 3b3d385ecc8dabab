"""The router filters the packets of pods that have a network namespace."""

import socket
import struct
from ipaddress import IPv4Address

import pytest

from podling.firewall.address_sets import EVERYTHING, AddressSet, parse
from podling.firewall.packet_rules import Call, Direction, Permit, Ports, Rules
from podling.node.listen_records import ListenRecords
from podling.node.network.kernel import nflog
from podling.node.network.kernel.rtnetlink import mac_of
from podling.node.network.packet_filter import NodeFilter
from podling.node.network.pod_network import BridgeNetwork, LoopbackNetwork
from podling.node.network.policy_table import read_call
from podling.node.shim_rules import ShimRules
from tests.node.network import judges
from tests.node.network.bridged_pods import KINDS, NAMES
from tests.node.network.bridged_pods import node as node
from tests.waiting import until


@KINDS
@pytest.mark.parametrize("called", ["b", "process"])
async def test_only_permitted_calls_get_in_and_the_others_are_reported(node, kind, called):
    node.filter.apply(node.only("a", called, Ports(NAMES[kind], 80, 81)))
    assert node.can_call("a", called, kind, 81)
    assert not node.can_call("a", called, kind, 82)
    assert not node.can_call("c", called, kind)
    assert node.can_call("c", "a", kind)
    call = Call(parse(node.addresses["c"]), parse(node.addresses[called]), NAMES[kind], 80)
    await until(lambda: call in node.denied, "the report")


@KINDS
async def test_an_isolated_pod_replies_but_calls_only_what_is_permitted(node, kind):
    scattered = AddressSet.of(range(1 << 31, (1 << 31) + 8000, 2)) | AddressSet.of([(1 << 32) - 1])
    permit = Permit(node.set_of("a"), scattered | node.set_of("outside"), Ports())
    node.filter.apply(Rules(egress=Direction(node.set_of("a"), (permit,))))
    assert node.can_call("a", "outside", kind)
    assert not node.can_call("a", "b", kind)
    assert node.can_call("b", "a", kind)


@KINDS
async def test_a_frontend_refuses_the_pods_that_may_call_none_of_its_endpoints(node, kind):
    frontend = Permit(node.set_of("a"), node.set_of("service"), Ports(NAMES[kind], 80, 80))
    node.filter.apply(Rules(egress=Direction(node.set_of("a")), frontends=(frontend,)))
    assert node.can_call("a", "service", kind)
    assert not node.can_call("a", "service", kind, 81)
    assert not node.can_call("b", "service", kind)


async def test_a_connection_to_a_service_outlasts_its_permission(node):
    node.filter.apply(Rules(egress=Direction(node.set_of("b"))))
    serving = node.server("service", socket.SOCK_STREAM, 70)
    calling = node.socket("a", socket.SOCK_STREAM)
    calling.connect(serving.getsockname())
    node.filter.apply(Rules(egress=Direction(node.set_of("a"))))
    assert not node.can_call("a", "service", socket.SOCK_STREAM)
    with serving.accept()[0] as accepted:
        accepted.settimeout(30)
        calling.send(b"!")
        assert accepted.recv(1) == b"!"


async def test_a_new_udp_socket_with_the_port_of_an_answered_call_counts_as_that_call(node):
    node.filter.apply(node.only("a", "b", Ports()))
    with node.server("b", socket.SOCK_DGRAM, 80) as serving:
        for _ in ("permitted", "no longer permitted"):
            with node.server("a", socket.SOCK_DGRAM, 999) as calling:
                calling.sendto(b"!", serving.getsockname())
                serving.sendto(*serving.recvfrom(1))
                assert calling.recv(1) == b"!"
            node.filter.apply(node.only("c", "b", Ports()))
    assert not node.can_call("a", "b", socket.SOCK_DGRAM)


async def test_the_rules_outlast_their_writer_until_they_are_removed(node):
    with (writer := NodeFilter(node.network, node.shim_state, node.shim_state / "p", None)).opened(
        print
    ):
        writer.apply(Rules(ingress=Direction(EVERYTHING)))
    assert not node.can_call("a", "b", socket.SOCK_STREAM)
    node.network.remove_rules()
    assert node.can_call("a", "b", socket.SOCK_STREAM)


def frame(to, source, destination, tags):
    """Return an Ethernet frame with a datagram for port 80."""
    ends = IPv4Address(source).packed + IPv4Address(destination).packed
    header = struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0) + ends
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    packet = header[:10] + checksum.to_bytes(2) + ends + struct.pack("!4H", 999, 80, 8, 0)
    return mac_of(IPv4Address(to)) + b"\2" * 6 + b"\x81\0\0\0" * tags + b"\x08\0" + packet


@pytest.mark.parametrize(
    ("to", "source", "tags"), [("router", "a", 0), ("router", "a", 2), ("b", "c", 0)]
)
async def test_a_pod_can_neither_use_anothers_address_nor_bypass_the_router(node, to, source, tags):
    addresses = node.addresses | {"router": node.network.router.address}
    sent = frame(addresses[to], addresses[source], addresses["b"], tags)
    server, raw = (
        node.server("b", socket.SOCK_DGRAM, 80),
        node.socket("c", socket.SOCK_RAW, socket.AF_PACKET),
    )
    raw.sendto(sent, ("eth0", 0))
    assert server.recvfrom(9)[1] == (addresses[source], 999), "without rules, it gets through"
    node.filter.apply(node.only("a", "b", Ports()))
    raw.sendto(sent, ("eth0", 0))
    node.socket("a", socket.SOCK_DGRAM).sendto(b"honest", (addresses["b"], 80))
    assert server.recv(9) == b"honest"


async def test_only_a_pod_without_a_namespace_has_a_weakness(node):
    assert node.filter.weakness(node.addresses["a"]) is None
    for redirected, reason in (
        (True, "NetworkPolicyBestEffort"),
        (False, "NetworkPolicyNotEnforced"),
    ):
        ListenRecords(node.shim_state).reset(redirected=redirected)
        assert node.filter.weakness(node.addresses["process"])[0] == reason


async def test_the_shim_gets_the_rules_and_its_denials_are_read_ten_times_a_second(loop, tmp_path):
    network = LoopbackNetwork(["127.9.65.0/24"])
    pipe = tmp_path / "pipe"
    shim = ShimRules(tmp_path)
    policies = NodeFilter(network, tmp_path, pipe, None)
    rules = Rules(Direction(EVERYTHING))
    calls = [Call(1, 2, "TCP", port) for port in range(3)]
    await network.attach("a")
    assert policies.addresses == {"127.9.65.2": "a"}
    pipe.touch()
    for idle_seconds in (0, 1):
        with judges.no_descriptor_left(), policies.opened((denied := []).append):
            policies.apply(rules)
            assert (shim.current(), pipe.stat().st_mode) == (rules, 0o10600)
            for call in calls:
                shim.report(call)
                await loop.advance(0.03)
            assert denied == calls[:1]
            await loop.advance(0.01)
            assert denied == calls
            await loop.advance(idle_seconds)
            if idle_seconds:
                pipe.unlink()
            shim.remove()
            policies.apply(rules)
            assert not shim.exists, "unchanged rules are not written again"
        assert not pipe.exists() and not loop.timers


async def test_rules_are_in_force_even_if_denials_cannot_be_heard(router, loop, tmp_path, caplog):
    network = BridgeNetwork(router)
    policies = NodeFilter(network, tmp_path, tmp_path / "missing" / "pipe", None)
    with router.namespace.entered():
        rival = nflog.subscribe(65 << 8)
    with rival, policies.opened(pytest.fail):
        for cidrs in ([], ["10.44.65.0/24"]):
            network.configure(cidrs)
            policies.apply(Rules())
            with router.namespace.entered():
                assert ("policy65-0" in judges.nft("list tables")) == bool(cidrs)
        policies.apply(Rules(Direction(EVERYTHING)))
    assert [each.partition(": [Errno")[0] for each in caplog.messages] == [
        "calls that the shim denies will give no Events",
        "packets that the kernel denies will give no Events",
    ]


@pytest.mark.parametrize("words", [5, 15])
@pytest.mark.parametrize(
    ("number", "name", "port"),
    [(6, "TCP", 443), (132, "SCTP", 443), (1, "ICMP", 0), (47, "protocol 47", 0)],
)
def test_a_logged_packet_has_a_port_if_its_protocol_does(words, number, name, port):
    header = struct.pack("!B8xB2xII", 0x40 | words, number, 1, 2).ljust(4 * words)
    assert read_call(header + struct.pack("!3H", 999, 443, 7)) == Call(1, 2, name, port)
    assert (read_call(header[:20]), read_call(header[:19])) == (Call(1, 2, name, 0), None)
