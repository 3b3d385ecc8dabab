"""Which Nodes become peers, and what a backend is told about them."""

import asyncio
import errno
from ipaddress import IPv4Address, IPv4Network

import pytest

from podling.kube import kinds
from podling.node.network.peers.peer_network import Peer, PeerNetwork, plan_peers, read_node
from tests.node.network.conftest import NETWORK
from tests.proxy.changes import Cluster

LABEL = "node-restriction.kubernetes.io/podling-address"
OWN = Peer("own", IPv4Address("127.0.0.1"), IPv4Network("10.44.64.0/24"))
A = Peer("a", IPv4Address("192.0.2.1"), IPv4Network("10.44.65.0/24"))
B = Peer("b", IPv4Address("192.0.2.2"), IPv4Network("10.44.66.0/24"))


def node_of(peer):
    addresses = (
        ("ExternalIP", "192.0.2.99"),
        ("InternalIP", "fd00::1"),
        ("InternalIP", peer.address),
    )
    labels = {LABEL: str(peer.address) if peer.foreign else "192.0.2.99"}
    created = {"creationTimestamp": peer.created} if peer.created else {}
    return {
        "metadata": {"name": peer.name, "labels": labels, **created},
        "spec": {"podCIDRs": ["fd00:1::/64", str(peer.pods)]},
        "status": {"addresses": [{"type": kind, "address": str(at)} for kind, at in addresses]},
    }


class World:
    """A node's `Backend` and `Members`, which also takes its Events."""

    def __init__(self):
        self.cluster = Cluster(synced=False, nodes="")
        self.nodes = set()
        self.subscribers = []
        self.calls = []
        self.events = []
        self.deaths = []
        self.errors = {}
        self.network = PeerNetwork(
            "own",
            NETWORK,
            self,
            self,
            self.cluster.informers,
            self,
            lambda _, error: self.deaths.append(str(error)),
        )

    def add(self, *peers, joined=True):
        for peer in peers:
            if joined:
                self.nodes.add((peer.name, str(peer.address)))
            self.cluster.put(kinds.NODE, node_of(peer))

    async def begin(self, *peers):
        self.add(OWN, *peers)
        await self.cluster.list_again(kinds.NODE)
        return await self.after(0)

    async def after(self, seconds):
        await asyncio.get_running_loop().advance(seconds)
        calls = self.calls
        self.calls = []
        return calls

    def event(self, node, *said):
        self.events.append((node["metadata"]["name"], *said))

    def _note(self, call, argument):
        self.calls.append((call, argument))
        if call in self.errors:
            raise self.errors[call]

    async def start(self, own, on_problem):
        self.report = on_problem
        self._note("start", own)

    def set_peers(self, peers):
        self._note("set_peers", peers)

    async def connect(self, peer):
        self._note("connect", peer)

    async def check(self, peer):
        self._note(f"check {peer.name}", peer)
        return ""

    async def stop(self):
        self.calls = ["stop"]


@pytest.fixture
async def world(machine, loop):
    made = World()
    await made.network.start()
    yield made
    await made.network.stop()
    assert (made.calls, made.events, made.deaths) == (["stop"], [], [])


@pytest.mark.parametrize("peer", [A, A._replace(created="2026-01-01T00:00:00Z", foreign=True)])
def test_a_peer_needs_an_internal_address_and_a_pod_range_of_ipv4(peer):
    assert read_node(node_of(peer)) == peer
    for change in ({"spec": None}, {"status": None}, {"spec": {"podCIDRs": ["fd00::/64"]}}):
        assert read_node(node_of(peer) | change) is None


def test_a_pod_range_belongs_to_this_node_then_to_the_oldest_then_to_the_first_by_name():
    twin = B._replace(pods=A.pods)
    assert plan_peers(OWN, [A._replace(pods=OWN.pods.supernet()), B])[0] == [B]
    assert plan_peers(OWN, [A._replace(created="2026"), twin])[0] == [twin]
    assert plan_peers(OWN, [twin, A])[0] == [A]


async def test_peers_are_connected_from_when_they_join_until_they_leave(world):
    world.add(OWN, A)
    world.add(B, joined=False)
    assert await world.after(60) == [], "the list of Nodes is incomplete"
    assert await world.begin() == [("start", OWN), ("set_peers", [A]), ("connect", A)]
    world.add(A)
    assert await world.after(0.9) == []
    assert await world.after(0.1) == [("connect", A)]
    world.nodes.add(("b", "192.0.2.2"))
    world.subscribers[0]()
    assert await world.after(0) == [("set_peers", [A, B]), ("connect", B)]
    world.cluster.delete(kinds.NODE, "a")
    assert await world.after(1) == [("set_peers", [B]), ("connect", B)]


async def test_nothing_starts_without_the_own_node_and_nothing_stops_when_it_goes(world, caplog):
    world.cluster.of(kinds.NODE).recall(())
    world.add(A)
    assert await world.after(60) == []
    world.add(OWN)
    assert (await world.after(0))[0] == ("start", OWN)
    world.add(OWN)
    assert await world.after(0) == []
    world.cluster.delete(kinds.NODE, "own")
    assert await world.after(0) == [("set_peers", [A])]
    world.report("Reason", "only logged")
    assert caplog.messages == ["only logged"]


async def test_nodes_of_this_machine_of_other_networks_and_at_false_addresses_are_no_peers(world):
    world.cluster.put(kinds.NODE, {"metadata": {"name": "new"}})
    world.add(A, B._replace(name="near", address=IPv4Address("127.0.0.2")))
    world.add(A._replace(address=B.address), joined=False)
    hollow = B._replace(pods=IPv4Network("10.45.0.0/24"))
    assert await world.begin(hollow) == [("start", OWN), ("set_peers", [])]


async def test_a_labeled_node_need_not_join_and_is_not_checked(world):
    world.add(foreign := B._replace(foreign=True), joined=False)
    assert ("connect", foreign) in await world.begin(A)
    assert await world.network.check() == {"a": ""}
    for error in (OSError(errno.ENODEV, "no link"), ValueError("no link")):
        world.errors["check a"] = error
        assert await world.network.check() == {"a": "no link"}


async def test_an_overlap_is_reported(world):
    await world.begin(A, B._replace(pods=IPv4Network("10.44.65.0/25")))
    text = (
        "pods of b (10.44.65.0/25) cannot be reached, as their range overlaps that of a "
        "(10.44.65.0/24): delete one of the Nodes and join it again"
    )
    assert world.events.pop() == ("own", "Warning", "PodRangesOverlap", text)


async def test_the_tenth_failure_in_a_row_is_reported(world):
    world.errors["connect"] = error = OSError("down")
    await world.begin(A)
    for _outage in range(2):
        await world.after(8)
        assert not world.events
        await world.after(1)
        text = "cannot reach pods of a: down"
        assert world.events.pop() == ("own", "Warning", "PeerUnreachable", text)
        await world.after(20)
        world.errors.clear()
        await world.after(1)
        world.errors["connect"] = error
        await world.after(1)


@pytest.mark.parametrize(("call", "done"), [("start", 0), ("set_peers", 1)])
async def test_a_failed_step_is_reported_and_repeated_after_ten_seconds(world, call, done):
    world.errors[call] = OSError("busy")
    await world.begin(A)
    text = "pods cannot reach other machines: busy"
    assert world.events.pop() == ("own", "Warning", "PodNetworkFailed", text)
    world.errors.clear()
    assert await world.after(9.9) == []
    assert await world.after(0.1) == [("start", OWN), ("set_peers", [A]), ("connect", A)][done:]


@pytest.mark.parametrize("is_recalled", [False, True])
async def test_a_node_restarts_only_if_it_began_with_an_outdated_record(world, is_recalled):
    if is_recalled:
        world.add(OWN)
        world.cluster.of(kinds.NODE).recall(())
        await world.after(0)
    await world.begin()
    world.add(OWN._replace(pods=B.pods))
    await world.after(0)
    text = "restarting, because the recorded pod CIDR 10.44.64.0/24 is outdated"
    assert not is_recalled or world.deaths.pop() == text
