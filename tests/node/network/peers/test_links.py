"""What a node in loopback mode announces, to peers that the test speaks for."""

import contextlib
import os
from types import SimpleNamespace

import pytest

from podling.kube import kinds
from podling.node.listen_records import ListenRecords
from podling.node.network.peers import frames
from podling.node.network.peers.link import LISTENERS_MAX
from podling.node.network.peers.links import (
    EXTRA_SCANS,
    NOT_REDIRECTED,
    Links,
    pod_listeners,
    read_endpoints,
    trim_to_limit,
)
from podling.node.network.peers.streams import WINDOW
from tests.node.network.conftest import TCP, UDP
from tests.node.network.judges import no_new_descriptors
from tests.node.network.manual_clock import soon
from tests.node.network.peers.rig import (
    CALLER,
    CREDIT,
    DATA,
    END,
    ENDED,
    LATER,
    LINK_DOWN,
    LISTENERS,
    OPEN,
    OWN,
    PEER,
    PORT,
    RESET,
    RESTARTING,
    SERVER,
    credentials,
    packed,
)
from tests.proxy.changes import Cluster

WEB = *SERVER, "TCP"


@pytest.fixture
async def node(loop, bound, dial, tmp_path):
    """It has a pod's server, of which a peer has been told."""
    made = SimpleNamespace(cluster=Cluster(), records=ListenRecords(tmp_path), problems=[])
    identity = credentials(tmp_path, OWN.name)._replace(revoked_groups={"removed"})
    made.links = Links(identity, made.cluster.informers, made.records)
    await made.links.start(OWN, lambda *said: made.problems.append(said))
    made.links.set_peers([PEER, LATER])
    made.server = bound(TCP, *SERVER)
    made.peer = await dial()
    await loop.advance(0.1)
    assert await announced(made.peer) == {WEB}
    yield made
    await made.links.stop()
    assert not made.problems


async def announced(peer):
    kind, _, payload = await peer.receive()
    assert kind == LISTENERS
    return frames.unpack_listeners(payload)


def slice_of(addresses, *ports):
    return {
        "metadata": {"namespace": "default", "name": "web"},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [each]} for each in addresses],
        "ports": list(ports),
    }


async def test_every_peer_hears_of_the_pods_servers_and_of_a_restart(
    node, loop, bound, dial, moved
):
    peers = node.peer, await dial(LATER)
    moved.record(53, "UDP")
    for each in ((UDP, SERVER[0], 10053), (TCP, "", 22), (TCP, "", 90), (TCP, "127.0.0.1", 91)):
        bound(*each)
    node.cluster.put(kinds.ENDPOINT_SLICE, slice_of([SERVER[0]], {"port": 90}, {"port": 91}))
    await loop.advance(0.1)
    node.links.announce_restart()
    expected = {(SERVER[0], *each) for each in ((53, "UDP"), (10053, "UDP"), (90, "TCP"))}
    for peer in peers:
        assert await announced(peer) == {WEB, *expected}
        assert await peer.receive() == (RESTARTING, 0, b"")


async def test_a_removed_machine_gets_no_link(node, dial, tmp_path):
    with pytest.raises(ENDED):
        await dial(LATER, credentials(tmp_path, "c", uid="removed").context(server=False))
    with pytest.raises(OSError, match="allow TCP port"):
        await node.links.connect(LATER)
    assert [await node.links.check(each) for each in (PEER, LATER)] == ["", LINK_DOWN]


async def test_a_peer_reaches_no_server_of_the_machine(node, loop, bound):
    bound(TCP, "", 22)
    await loop.advance(0.1)
    for number, address in ((1, "127.0.0.1"), (3, SERVER[0])):
        node.peer.send(OPEN, number, packed(CALLER, (address, 22)))
        assert await node.peer.receive() == (RESET, number, b"")


async def test_a_stream_without_credit_waits_alone(node, loop):
    peer = node.peer
    peer.send(OPEN, 1, packed(CALLER, SERVER))
    with (await loop.sock_accept(node.server))[0] as stalled:
        await loop.sock_sendall(stalled, bytes(WINDOW))
        received = 0
        while received < WINDOW:
            received += len((await peer.receive())[2])
        stalled.send(b"later")
        peer.send(OPEN, 3, packed(CALLER, SERVER))
        (await loop.sock_accept(node.server))[0].close()
        assert await peer.receive() == (END, 3, b"")
        assert len(node.links.streams()) == 2
        peer.send(CREDIT, 1, (100).to_bytes(4))
        assert await peer.receive() == (DATA, 1, b"later")


@pytest.mark.release
async def test_credit_does_not_fill_memory_while_the_peer_does_not_read(node, loop):
    node.peer.send(OPEN, 1, packed(CALLER, SERVER))
    node.peer.send(CREDIT, 1, (1 << 31).to_bytes(4))
    with (await loop.sock_accept(node.server))[0] as pod:
        sent = 0
        chunk = bytes(1 << 18)
        for _ in range(1000):
            with contextlib.suppress(BlockingIOError):
                sent += pod.send(chunk)
            await loop.advance(0)
        assert sent < 128 << 20
        while sent:
            sent -= len((await node.peer.receive())[2])


async def test_some_new_ports_are_announced_before_data_that_may_name_them(node, loop, bound):
    node.peer.send(OPEN, 1, packed(CALLER, SERVER))
    with (await loop.sock_accept(node.server))[0] as pod:
        for port in range(1, EXTRA_SCANS + 3):
            node.records.add(SERVER[0], os.fstat(bound(TCP, "", port).fileno()).st_ino, port)
            is_late = port == EXTRA_SCANS + 1
            pod.send(b"call me")
            assert is_late or (SERVER[0], port, "TCP") in await announced(node.peer)
            assert await node.peer.receive() == (DATA, 1, b"call me")
            pod.send(b"no news")
            assert await node.peer.receive() == (DATA, 1, b"no news")
            if is_late:
                await loop.advance(0.1)
                assert (SERVER[0], port, "TCP") in await announced(node.peer)


async def test_without_redirection_mirrors_move_and_that_is_said_once(node, dial):
    node.records.reset(redirected=False)
    _ = await dial(LATER)
    peer = await dial()
    peer.send(LISTENERS, 0, packed((*CALLER, "TCP")))
    peer.send(OPEN, 1, packed(CALLER, (SERVER[0], 1)))
    assert await peer.receive() == (RESET, 1, b"")
    assert list(node.links.moved_ports) == [(*CALLER, "TCP")]
    assert node.problems.pop() == ("PodAddressesNotRouted", NOT_REDIRECTED)


async def test_a_node_without_descriptors_says_so_and_recovers(node, loop, bound, dial, caplog):
    with bound(TCP, "127.0.0.99") as stranger, no_new_descriptors():
        await loop.sock_connect(stranger, (str(OWN.address), PORT))
        await soon(lambda: caplog.messages)
        await loop.advance(0.9)
    error = "[Errno 24] Too many open files"
    text = f"cannot announce the pods' listening ports: {error}"
    assert node.problems.pop() == ("PodNetworkFailed", text)
    await loop.advance(0.1)
    await dial(LATER)
    assert caplog.messages == [f"cannot accept a link: {error}"]


async def test_no_more_ports_are_announced_than_a_peer_accepts(node, loop, bound):
    ports = [{"port": bound(TCP, "", 1 + n).getsockname()[1]} for n in range(LISTENERS_MAX // 128)]
    pods = [str(OWN.pods[10 + n]) for n in range(128)]
    node.cluster.put(kinds.ENDPOINT_SLICE, slice_of(pods, *ports))
    await loop.advance(0.1)
    assert len((await node.peer.receive())[2]) == LISTENERS_MAX * len(packed(WEB))
    text = "pods listen on more than 8192 ports; the rest are not announced"
    assert node.problems.pop() == ("PodPortUnreachable", text)


def test_the_pod_with_the_most_ports_loses_its_highest():
    greedy = [("127.9.66.10", port, "TCP") for port in range(LISTENERS_MAX)]
    assert trim_to_limit(frozenset([*greedy, WEB])) == {WEB, *greedy[:-1]}


def test_a_slice_expects_each_numbered_port_at_each_ipv4_address():
    full = slice_of("ab", {"port": 80}, {"name": "all"}, {"port": 53, "protocol": "UDP"})
    assert read_endpoints(full) == [(a, *port) for port in ((80, "TCP"), (53, "UDP")) for a in "ab"]
    for change in ({"ports": None}, {"endpoints": None}, {"addressType": "IPv6"}):
        assert read_endpoints(full | change) == []


def test_a_server_on_all_addresses_is_announced_only_as_an_endpoint():
    sockets = {("0.0.0.0", 8080, "TCP"), ("0.0.0.0", 22, "TCP")}
    endpoints = [WEB, (*SERVER, "UDP"), (CALLER[0], 8080, "TCP")]
    assert pod_listeners(OWN.pods, sockets, endpoints) == {WEB}
