"""Each packet of a faulty way is delayed or dropped once, wherever its ends are."""

import errno
import math
import socket
from contextlib import closing

import pytest

from podling.firewall.address_sets import AddressSet, parse
from podling.node.network.fault_tables import FaultTables, FaultyPaths
from podling.node.network.kernel.nfqueue import PacketQueue
from tests.node.network import judges
from tests.node.network.conftest import PODS, TCP, UDP
from tests.node.network.manual_clock import soon

A = "10.44.65.2"
B = "10.44.65.3"
SERVICE = "10.44.0.9"


def way(*ends):
    return tuple(AddressSet.of([parse(each)]) for each in ends)


@pytest.fixture
async def places(router, bound, loop):
    router.add_node(PODS)
    made = {A: None, B: None, SERVICE: router.namespace}
    with bound(TCP, SERVICE, 1, router.namespace):  # A new link can lose its first packets.
        await loop.sock_connect(bound(TCP, A), (SERVICE, 1))
    return made


@pytest.mark.parametrize("ends", [(A, B), (A, SERVICE), (SERVICE, A)])
async def test_datagrams_wait_for_their_time_or_the_end_of_the_fault(
    router, places, bound, loop, ends
):
    delays = [math.inf, 9, 2, 1]
    asked = []
    sender, receiver = (bound(UDP, each, 70, places[each]) for each in ends)
    with closing(FaultTables(router, lambda *seen: asked.append(seen) or delays.pop(0))) as faults:
        for _ in range(2):
            faults.replace(FaultyPaths([], [way(*ends)]))
        for data in (b"never", b"last", b"second", b"first"):
            sender.sendto(data, receiver.getsockname())
        await soon(lambda: not delays)
        assert loop.timers == [1, 2, 9]
        for data in (b"first", b"second"):
            await loop.advance(1)
            assert await loop.sock_recv(receiver, 9) == data
    assert await loop.sock_recv(receiver, 9) == b"last"
    await loop.advance(9)
    assert asked == [ends] * 4
    assert "faults" not in judges.nft("list tables")


async def test_a_delayed_stream_of_the_router_arrives_whole(router, places, bound, loop):
    server = bound(TCP, A, 70)
    client = bound(TCP, SERVICE, 0, router.namespace)
    await loop.sock_connect(client, (A, 70))
    with (
        (await loop.sock_accept(server))[0] as pod,
        closing(FaultTables(router, lambda *_: 1)) as faults,
    ):
        faults.replace(FaultyPaths([], [way(SERVICE, A)]))
        client.setsockopt(socket.SOL_TCP, socket.TCP_NODELAY, 1)
        client.send(b"x" * 7000)
        await loop.advance(0)
        assert len(loop.timers) >= 5, "all segments are under way at once"
        await loop.advance(1)
        data = b""
        while len(data) < 7000:
            data += await loop.sock_recv(pod, 7000)
        assert data == b"x" * 7000


async def test_a_cut_spares_marked_sockets_and_needs_no_queue(router, loop):
    cut = f"ip saddr {A} ip daddr {B} drop"
    with (
        closing(PacketQueue(0x0A2C, pytest.fail)),
        closing(FaultTables(router, pytest.fail)) as faults,
    ):
        faults.replace(
            FaultyPaths([way(A, B), (AddressSet(), *way(A)), (*way(A), AddressSet())], [])
        )
        with judges.fails(errno.EPERM, "read the packet queue 2604"):
            faults.replace(FaultyPaths([], [way(A, B)]))
        host = f"""chain local {{ type filter hook prerouting priority -320
            iif lo meta mark 2 accept; iif lo socket mark 2 accept; iif lo {cut}; }}"""
        inside = f"""
        chain in {{ type filter hook prerouting priority -320; socket mark 2 accept; {cut}; }}
        chain out {{ type filter hook output priority -320; meta mark 2 accept; {cut}; }}
        chain translated {{ type filter hook prerouting priority -90
            ct direction original ct status dnat {cut}; }}"""
        judges.assert_rules("ip podling10-44-faults", host)
        with router.namespace.entered():
            judges.assert_rules("ip podling10-44-faults", inside)
