"""IP packets between a real router and a peer on a TLS link."""

import socket
from ipaddress import IPv4Network

import pytest

from podling.node.network.peers.routes import Routes
from podling.node.network.peers.tunnels import QUEUE_MAX, PacketLink, Tunnels
from tests.node.network import judges
from tests.node.network.conftest import PODS, TCP, UDP, ip
from tests.node.network.peers import rig
from tests.node.network.peers.rig import DATA, LINK_DOWN, PACKET, Wire, credentials, frame

OWN = rig.OWN._replace(pods=PODS)
PEER = rig.PEER._replace(pods=IPv4Network("10.44.66.0/24"))
LATER = rig.LATER._replace(pods=IPv4Network("10.44.67.0/24"))


def packet(source, destination, version=4):
    ends = socket.inet_aton(f"10.44.{source}") + socket.inet_aton(f"10.44.{destination}")
    return bytes(10) + bytes([version << 4 | 5]) + bytes(11) + ends


def assert_routed(router, *peers):
    way = "via 10.44.253.2 dev podling10-44 src 10.44.65.1 onlink"
    assert judges.routes("root 10.44.64.0/18") == {f"{peer.pods} {way}" for peer in peers}
    with router.namespace.entered():
        assert judges.routes("dev tls") == {f"{peer.pods} scope link" for peer in peers}


@pytest.fixture
async def backend(loop, router, tmp_path):
    with judges.no_descriptor_left():
        made = Tunnels(router, credentials(tmp_path, "b")._replace(revoked_groups={"removed"}))
        await made.stop()  # A node may stop before it knows its address.
        yield made
        await made.stop()


def test_only_packets_for_the_peers_pods_are_sent_and_only_while_there_is_room():
    link = PacketLink(PEER, OWN, (), -1)
    wire = Wire()
    link.connection_made(wire)
    good = [packet("65.2", "66.0"), packet("65.2", "66.255") + b"\xff"]
    bad = [packet("66.2", "65.255"), packet("66.2", "67.0"), packet("65.2", "66.2", 6), b""]
    wire.backlog = QUEUE_MAX
    link.forward([*bad, *good, good[0][:-1]])
    assert wire.take() == frame(PACKET, 0, good[0]) + frame(PACKET, 0, good[1])
    wire.backlog += 1
    link.forward(good)
    wire.backlog = 0
    link.close()
    link.forward(good)
    assert not wire.take()


def test_only_packets_from_the_peers_pods_to_ours_are_taken(tmp_path):
    good = packet("66.2", "65.2")
    with (tmp_path / "device").open("wb") as device:
        link = PacketLink(PEER, OWN, (), device.fileno())
        for each in (packet("67.2", "65.2"), packet("66.2", "253.1"), good):
            link.data_received(frame(PACKET, 0, each) + frame(DATA, 0, each))
    assert (tmp_path / "device").read_bytes() == good


async def test_a_datagram_crosses_each_link_and_comes_back(backend, loop, dial, bound, tmp_path):
    with bound(TCP, str(OWN.address), rig.PORT), pytest.raises(OSError, match="in use"):
        await backend.start(OWN, pytest.fail)
    await backend.start(OWN, pytest.fail)
    backend.set_peers([PEER, LATER])
    with pytest.raises(rig.ENDED):
        await dial(PEER, credentials(tmp_path, "a", uid="removed").context(server=False))
    with pytest.raises(OSError, match="has not connected"):
        await backend.connect(PEER)
    (tmp_path / "a.crt").unlink()
    pod = bound(UDP, "10.44.65.2", 700)
    for peer in (PEER, LATER):
        far = (str(peer.pods[2]), 700)
        link = await dial(peer)
        assert await backend.check(peer) == ""
        pod.sendto(b"hello", far)
        kind, _, data = await link.receive()
        assert (kind, data[38:]) == (PACKET, b"hello")
        assert data[0] == 1, "the checksum is left to the receiver"
        link.send(PACKET, 0, data[:22] + data[26:30] + data[22:26] + data[30:])
        assert await loop.sock_recvfrom(pod, 9) == (b"hello", far)


async def test_routes_follow_the_peers_and_come_back_when_they_are_lost(backend, router, loop):
    await backend.start(OWN, pytest.fail)
    for peers in ([PEER, LATER], [], [PEER, LATER], [PEER]):
        backend.set_peers(peers)
        assert_routed(router, *peers)
    for _ in range(2):
        ip(f"route delete {PEER.pods}")
        await loop.run_out(10)
        assert_routed(router, PEER)
    ip("link set podling10-44 down")
    await loop.run_out(10)
    assert await backend.check(PEER) == LINK_DOWN
    assert_routed(router, PEER)


async def test_no_way_in_plain_text_is_left_once_encryption_is_on(backend, router, outside):
    rules = judges.chains("ip podling10-44")
    await (plain := Routes(router)).start(OWN, pytest.fail)
    plain.set_peers([PEER, LATER._replace(foreign=True)])
    await plain.stop()
    ours = "src 10.44.65.1 proto static onlink"
    ip(f"route add {PEER.pods} via 10.44.253.2 dev podling10-44 {ours}")
    kept = judges.routes()
    ip(f"route add {LATER.pods} via 192.168.7.2 dev eth0 {ours}")
    await backend.start(OWN, pytest.fail)
    assert (judges.routes(), judges.chains("ip podling10-44")) == (kept, rules)
    with router.namespace.entered():
        assert "vxlan" not in judges.links()
