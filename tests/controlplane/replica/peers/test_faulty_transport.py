"""Raft messages, queries and snapshots over links with injected faults."""

import random

import pytest

from podling.aiokit.links import Effect, Links
from podling.controlplane.raft.messages import InstallSnapshot, SnapshotMeta
from podling.controlplane.replica.peers.faulty_transport import FaultyTransport
from podling.controlplane.replica.peers.grpc_transport import GrpcTransportConfig
from podling.controlplane.replica.transport import QueryFailed
from tests.controlplane.replica import contract_transport
from tests.controlplane.replica.contract_transport import Pieces, append
from tests.controlplane.replica.linked_peers import Peers
from tests.waiting import until


@pytest.fixture
async def linked(tmp_path):
    """The first member's links and transport, and what the second one receives."""
    peers, links = Peers.create(tmp_path, size=2), Links()
    config = GrpcTransportConfig(0xC1, 1, peers.members, None)
    one, two = FaultyTransport(config, random.Random(1), links), peers.make(2, None)
    _, received = await contract_transport.TransportContract().started(one, two)
    yield links, one, received
    await one.stop()
    await two.stop()


async def test_a_cut_loses_messages_and_holds_a_snapshot_back(linked):
    links, one, received = linked
    links.replace(lambda _, to: Effect(0.0, 1.0) if to == "replica-2" else None)
    one.send([append(1)])
    one.send_snapshot(InstallSnapshot(1, 2, 1, SnapshotMeta(9, 1)), Pieces([b"a", b"b"]))
    with pytest.raises(QueryFailed, match="no response"):
        await one.query(2, b"name", 0.1)
    assert not received.snapshots and one.connected_peers() == {2}
    links.replace(None)
    one.send([append(2)])
    await until(lambda: bool(received.messages and received.snapshots), "both have arrived")
    assert received.messages == [append(2)]
    assert received.snapshots[0][1] == b"ab"


async def test_messages_do_not_overtake_those_that_were_delayed(linked):
    links, one, received = linked
    for number, rules in enumerate(
        [lambda *_: Effect(0.1, 0.0), lambda *_: Effect(0.01, 0.0), None]
    ):
        links.replace(rules)
        one.send([append(number + 1)])
    await until(lambda: len(received.messages) == 3, "all have arrived")
    assert received.messages == [append(1), append(2), append(3)]
