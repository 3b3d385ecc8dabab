"""The frames of one link, and what they do to the sockets of pods."""

import asyncio
from types import SimpleNamespace

import pytest

from podling.node.network.peers.link import (
    LISTENERS_MAX,
    UDP_CLIENTS_MAX,
    UNREAD_FRAMES_MAX,
    Link,
    LinkDependencies,
)
from podling.node.network.peers.streams import WINDOW
from podling.traffic.relay.transports import Transports
from tests.node.network.conftest import TCP, UDP
from tests.node.network.manual_clock import soon
from tests.node.network.peers.rig import (
    CALLER,
    DATA,
    DATAGRAM,
    END,
    LATER,
    LISTENERS,
    OPEN,
    OWN,
    PEER,
    RESET,
    RESTARTING,
    SERVER,
    Wire,
    frame,
    listening,
    packed,
)

FAR = "127.9.65.3", 5000
NODE = "127.9.66.1"
OPENING = frame(OPEN, 1, packed(CALLER, SERVER))


@pytest.fixture
async def node(machine, loop, caplog):
    made = SimpleNamespace(moved={}, problems=[], allows=lambda *_: True)
    links, transports = [], Transports()

    def link(*announced, peer=PEER, redirected=True):
        shared = LinkDependencies(
            OWN,
            (),
            made.moved,
            redirected,
            lambda: None,
            lambda *said: made.problems.append(said),
            transports,
            made.allows,
        )
        new = Link(peer, shared)
        wire = Wire(peer.name)
        links.append(new)
        new.connection_made(wire)
        new.announce(frozenset(announced))
        wire.take()
        return new, wire

    made.link = link
    yield made
    for each in links:
        each.close()
        await each.run()
    transports.close()
    assert not made.moved and not made.problems
    assert not [each for each in caplog.get_records("call") if each.levelname == "ERROR"]


async def test_only_a_change_of_listeners_is_announced(node):
    link, wire = node.link()
    for listeners in ([], [(*SERVER, "TCP")], [(*SERVER, "TCP")], []):
        link.announce(frozenset(listeners))
    link.announce_restart()
    first = frame(LISTENERS, 0, packed((*SERVER, "TCP")))
    assert wire.take() == first + frame(LISTENERS) + frame(RESTARTING)


async def test_a_stream_of_the_peer_reaches_a_pod_from_the_callers_address(node, loop, bound):
    server = bound(TCP, *SERVER)
    link, wire = node.link((*SERVER, "TCP"))
    link.data_received(frame(DATA, 9, b"stray") + OPENING + frame(DATA, 1, b"?") + frame(END, 1))
    assert len(link.streams()) == 1
    pod, source = await loop.sock_accept(server)
    with pod:
        assert source[0] == CALLER[0]
        assert [await loop.sock_recv(pod, 9) for _ in range(2)] == [b"?", b""]
        pod.send(b"!")
        await wire.expect(frame(DATA, 1, b"!"))
    await wire.expect(frame(END, 1))
    await loop.advance(0)
    assert not link.streams() and not wire.take()


@pytest.mark.parametrize(("kind", "announced"), [(TCP, "UDP"), (UDP, "TCP")])
async def test_a_stream_to_an_unannounced_or_closed_port_is_reset(node, bound, kind, announced):
    bound(kind, *SERVER)
    link, wire = node.link((*SERVER, announced))
    link.data_received(OPENING)
    await wire.expect(frame(RESET, 1))
    assert not link.streams()


@pytest.mark.parametrize(("peer", "first"), [(PEER, 2), (LATER, 1)])
async def test_calls_to_the_peer_become_streams_that_end_with_the_link(
    node, loop, bound, peer, first
):
    link, wire = node.link(peer=peer)
    far = (str(peer.pods[3]), 80)
    clients = []
    link.data_received(frame(LISTENERS, 0, packed((*far, "TCP"))))
    for number, source, shown in ((first, SERVER[0], SERVER[0]), (first + 2, "127.0.0.1", NODE)):
        clients.append(client := bound(TCP, source))
        await loop.sock_connect(client, far)
        await wire.expect(frame(OPEN, number, packed((shown, client.getsockname()[1]), far)))
        link.data_received(frame(DATA, number, b"hello"))
        assert await loop.sock_recv(client, 9) == b"hello"
    link.close()
    for client in clients:
        with pytest.raises(ConnectionResetError):
            await loop.sock_recv(client, 9)
    assert (wire.endings, listening()) == (["abort"], set())


FOREIGN = "127.9.66.2 is not in the peer's pod CIDR 127.9.65.0/24"
CROWD = [(SERVER[0], port, "TCP") for port in range(LISTENERS_MAX + 1)]
OFFENSES = {
    "a foreign caller": (frame(OPEN, 1, packed(SERVER, SERVER)), FOREIGN),
    "a foreign sender": (frame(DATAGRAM, 0, packed(SERVER, SERVER)), FOREIGN),
    "foreign listeners": (frame(LISTENERS, 0, packed(*CROWD[1:])), FOREIGN),
    "too many listeners": (frame(LISTENERS, 0, packed(*CROWD)), "it announces 8193 listeners"),
    "our number": (frame(OPEN, 4, packed(CALLER, SERVER)), "the peer may not open stream 4"),
    "a number twice": (OPENING * 2, "stream 1 is open already"),
}


@pytest.mark.parametrize("offense", OFFENSES)
async def test_a_peer_that_breaks_the_rules_loses_its_link(node, caplog, offense):
    link, wire = node.link()
    data, why = OFFENSES[offense]
    link.data_received(data)
    link.data_received(data)
    assert (wire.endings, caplog.messages) == (["abort"], [f"closing the link to a: {why}"])


async def test_a_truncated_payload_ends_the_link(node):
    link, wire = node.link()
    link.data_received(frame(OPEN, 1, b"short"))
    assert wire.endings == ["abort"]


async def test_no_pod_is_read_twice_while_the_link_is_congested(node, loop, bound):
    server = bound(TCP, *SERVER)
    link, wire = node.link((*SERVER, "TCP"))
    link.data_received(OPENING)
    with (await loop.sock_accept(server))[0] as pod:
        link.pause_writing()
        pod.send(b"1")
        await wire.expect(frame(DATA, 1, b"1"))
        pod.send(b"2")
        await loop.advance(1)
        assert not wire.take()
        link.resume_writing()
        await wire.expect(frame(DATA, 1, b"2"))
        pod.send(b"3")
        await wire.expect(frame(DATA, 1, b"3"))


async def test_a_peer_that_does_not_read_loses_datagrams_and_then_its_link(
    node, loop, bound, caplog
):
    link, wire = node.link()
    client = bound(UDP, *SERVER)
    link.data_received(frame(LISTENERS, 0, packed((*FAR, "UDP"))))
    link.pause_writing()
    for _ in range(UNREAD_FRAMES_MAX // 2 - 1):
        link.announce_restart()
    wire.take()
    for data in (b"last", b"lost"):
        client.sendto(data, FAR)
    await wire.expect(frame(DATAGRAM, 0, packed(SERVER, FAR) + b"last"))
    for _ in range(UNREAD_FRAMES_MAX // 2):
        link.announce_restart()
    for endings in ([], ["abort"]):
        link.data_received(frame(99))
        assert wire.endings == endings
        link.announce_restart()
    assert caplog.messages == ["closing the link to a: the peer is not reading its frames"]


@pytest.mark.parametrize(("source", "shown"), [(SERVER[0], SERVER[0]), ("127.0.0.1", NODE)])
async def test_a_udp_client_is_served_until_two_windows_wait(node, loop, bound, source, shown):
    link, wire = node.link(("127.9.66.9", 700, "UDP"))
    client = bound(UDP, source, 700)
    link.data_received(frame(LISTENERS, 0, packed((*FAR, "UDP"))))
    link.data_received(frame(DATAGRAM, 0, packed(FAR, (shown, 700)) + b"unasked"))
    wire.backlog = 2 * WINDOW - 1
    client.sendto(b"?", FAR)
    await wire.expect(frame(DATAGRAM, 0, packed((shown, 700), FAR) + b"?"))
    link.data_received(frame(DATAGRAM, 0, packed(FAR, (shown, 700)) + b"!"))
    assert await loop.sock_recvfrom(client, 9) == (b"!", FAR)
    wire.backlog += 1
    client.sendto(b"?", FAR)
    await loop.advance(1)
    assert not wire.take()


@pytest.mark.parametrize(
    ("real", "redirected"), [(SERVER, True), ((SERVER[0], 18080), True), (("", 8080), False)]
)
async def test_a_udp_server_replies_from_where_it_was_called(
    node, loop, bound, moved, real, redirected
):
    if real[1] != 8080:
        moved.record(8080, "UDP")
    server = bound(UDP, *real)
    link, wire = node.link((*SERVER, "UDP"), ("127.9.66.9", 8080, "TCP"), redirected=redirected)
    for caller in (CALLER, FAR, CALLER):
        link.data_received(frame(DATAGRAM, 0, packed(caller, SERVER) + b"?"))
        assert await loop.sock_recvfrom(server, 9) == (b"?", caller)
        server.sendto(b"!", caller)
        await wire.expect(frame(DATAGRAM, 0, packed(SERVER, caller) + b"!"))


async def test_a_moved_udp_server_replies_from_the_port_that_was_called_last(
    node, loop, bound, moved
):
    moved.record(8080, "UDP")
    real = SERVER[0], 18080
    server = bound(UDP, *real)
    link, wire = node.link((*SERVER, "UDP"), (*real, "UDP"))
    for called in (SERVER, real):
        link.data_received(frame(DATAGRAM, 0, packed(CALLER, called)))
        server.sendto(*await loop.sock_recvfrom(server, 9))
        await wire.expect(frame(DATAGRAM, 0, packed(called, CALLER)))


async def test_policies_judge_a_call_of_a_substitute_as_one_of_the_moved_port(node, bound, moved):
    real = SERVER[0], 18080
    node.allows = lambda client, endpoint, _: (client, endpoint) != (CALLER[0], SERVER)
    for protocol in ("TCP", "UDP"):
        moved.record(8080, protocol)
        moved.hold(*real, protocol, 8080)
    bound(TCP, *real)
    server = bound(UDP, *real)
    link, wire = node.link((*real, "TCP"), (*real, "UDP"))
    link.data_received(frame(OPEN, 1, packed(CALLER, real)))
    await wire.expect(frame(RESET, 1))
    for client in (CALLER, FAR):
        link.data_received(frame(DATAGRAM, 0, packed(client, real) + client[0].encode()))
    assert await asyncio.get_running_loop().sock_recv(server, 20) == FAR[0].encode()


async def test_the_udp_client_that_was_silent_longest_is_forgotten(node, loop, bound):
    link, wire = node.link()
    link.data_received(frame(LISTENERS, 0, packed((*FAR, "UDP"))))
    busy, silent, third = clients = [bound(UDP, NODE, port) for port in (1, 2, 3)]
    for client in (busy, silent, third, busy):
        client.sendto(b"", FAR)
        await soon(wire.take)
    size = len(frame(DATAGRAM, 0, packed(FAR, FAR)))
    for count in range(1, UDP_CLIENTS_MAX - 1):
        with bound(UDP, SERVER[0], count) as other:
            other.sendto(b"", FAR)
        if (UDP_CLIENTS_MAX - 2 - count) % 32 == 0:
            await soon(lambda count=count: len(wire.written) == count * size)
    for client in clients:
        link.data_received(frame(DATAGRAM, 0, packed(FAR, client.getsockname()) + b"!"))
    assert await loop.sock_recv(busy, 9) == await loop.sock_recv(third, 9) == b"!"
    with pytest.raises(BlockingIOError):
        silent.recv(9)


async def test_a_port_that_cannot_be_mirrored_is_reported(node, bound):
    bound(TCP, "", FAR[1])
    node.link()[0].data_received(frame(LISTENERS, 0, packed((*FAR, "TCP"))))
    assert node.problems.pop() == (
        "PodPortUnreachable",
        "127.9.65.3:5000/TCP on a is reached from this node only through Services, "
        "as that port cannot be bound here: Address already in use",
    )


async def test_clients_of_a_restarting_peer_wait_for_its_next_link(node, loop, bound):
    old, _ = node.link()
    new, wire = node.link()
    announcement = frame(LISTENERS, 0, packed((*FAR, "TCP")))
    old.data_received(announcement + frame(RESTARTING))
    old.close()
    await loop.sock_connect(client := bound(TCP, SERVER[0]), FAR)
    new.data_received(announcement)
    await wire.expect(frame(OPEN, 2, packed(client.getsockname(), FAR)))
    await loop.advance(0)


@pytest.mark.release
async def test_a_moved_udp_server_forgets_what_its_oldest_client_called(node, loop, bound, moved):
    moved.record(8080, "UDP")
    real = SERVER[0], 18080
    server = bound(UDP, *real)
    link, wire = node.link((*SERVER, "UDP"))
    clients = [(CALLER[0], 1 + number) for number in range(UDP_CLIENTS_MAX + 1)]
    link.data_received(frame(LISTENERS, 0, packed(*((*each, "UDP") for each in clients[:2]))))
    for client in clients:
        link.data_received(frame(DATAGRAM, 0, packed(client, SERVER)))
    for client, shown in ((clients[0], real), (clients[1], SERVER)):
        server.sendto(b"", client)
        await wire.expect(frame(DATAGRAM, 0, packed(shown, client)))
