"""Locks, elections, members and upkeep: what our services and a real etcd's answer alike."""

import asyncio
from typing import Any

import grpc.aio
import pytest

from podling.controlplane.etcdpb import (
    election_pb2,
    election_pb2_grpc,
    lock_pb2,
    lock_pb2_grpc,
    rpc_pb2,
)
from tests.controlplane.store.etcd.clients import Client, anonymous, read, refusal
from tests.controlplane.store.members import PATIENCE


async def a_lease(client: Client, number: int) -> int:
    request = rpc_pb2.LeaseGrantRequest(ID=number, TTL=60)
    return int((await client.lease.LeaseGrant(request)).ID)


async def keys_below(client: Client, key: bytes, end: bytes) -> list[bytes]:
    found = await client.kv.Range(rpc_pb2.RangeRequest(key=key, range_end=end))
    return [kv.key for kv in found.kvs]


async def in_line(client: Client, *keys: bytes) -> None:
    """Until those that stand in line for the door, or hold it, are these."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + PATIENCE
    while (found := await keys_below(client, b"door/", b"door0")) != [*keys]:
        assert loop.time() < deadline, f"in line are {found}, and not {keys}"
        await asyncio.sleep(0.01)


async def test_a_lock_passes_from_hand_to_hand(either: Client) -> None:
    locks: Any = lock_pb2_grpc.LockStub(either.channel)
    first, second = await a_lease(either, 0x11), await a_lease(either, 0x22)
    held = anonymous(await locks.Lock(lock_pb2.LockRequest(name=b"door", lease=first)))
    assert held == lock_pb2.LockResponse(header=rpc_pb2.ResponseHeader(revision=2), key=b"door/11")
    again = anonymous(await locks.Lock(lock_pb2.LockRequest(name=b"door", lease=first)))
    assert again == held
    waiting = locks.Lock(lock_pb2.LockRequest(name=b"door", lease=second))
    await in_line(either, b"door/11", b"door/22")
    unlocked = await locks.Unlock(lock_pb2.UnlockRequest(key=held.key))
    assert unlocked.header.revision == 4
    taken = anonymous(await waiting)
    assert taken == lock_pb2.LockResponse(header=rpc_pb2.ResponseHeader(revision=4), key=b"door/22")
    absent = await locks.Unlock(lock_pb2.UnlockRequest(key=b"door/99"))
    assert absent.header.revision == 4


async def test_who_gives_up_waiting_leaves_the_line(either: Client) -> None:
    locks: Any = lock_pb2_grpc.LockStub(either.channel)
    first, second = await a_lease(either, 0x11), await a_lease(either, 0x22)
    await locks.Lock(lock_pb2.LockRequest(name=b"door", lease=first))
    waiting = locks.Lock(lock_pb2.LockRequest(name=b"door", lease=second))
    await in_line(either, b"door/11", b"door/22")
    waiting.cancel()
    await in_line(either, b"door/11")


async def test_a_lock_needs_a_lease_that_exists(either: Client) -> None:
    locks: Any = lock_pb2_grpc.LockStub(either.channel)
    request = lock_pb2.LockRequest(name=b"door", lease=4711)
    _, text = await refusal(locks.Lock(request))
    assert text == "etcdserver: requested lease not found"


async def test_an_election(either: Client) -> None:
    election: Any = election_pb2_grpc.ElectionStub(either.channel)
    look = election_pb2.LeaderRequest(name=b"chair")
    assert await refusal(election.Leader(look)) == ("UNKNOWN", "election: no leader")
    lease = await a_lease(either, 0x11)
    campaign = election_pb2.CampaignRequest(name=b"chair", lease=lease, value=b"one")
    elected = anonymous(await election.Campaign(campaign))
    leader = election_pb2.LeaderKey(name=b"chair", key=b"chair/11", rev=2, lease=lease)
    assert elected == election_pb2.CampaignResponse(
        header=rpc_pb2.ResponseHeader(revision=2), leader=leader
    )
    observed = election.Observe(look)
    assert (await read(observed)).kv.value == b"one"
    proclaim = election_pb2.ProclaimRequest(leader=leader, value=b"two")
    assert (await election.Proclaim(proclaim)).header.revision == 3
    reported = (await read(observed)).kv
    assert (reported.key, reported.value, reported.version, reported.lease) == (
        b"chair/11",
        b"two",
        2,
        lease,
    )
    assert (await election.Leader(look)).kv == reported
    resign = election_pb2.ResignRequest(leader=leader)
    assert (await election.Resign(resign)).header.revision == 4
    assert await refusal(election.Proclaim(proclaim)) == ("UNKNOWN", "election: not leader")
    assert (await election.Resign(resign)).header.revision == 4
    missing = ("UNKNOWN", '"leader" field must be provided')
    assert await refusal(election.Resign(election_pb2.ResignRequest())) == missing
    assert await refusal(election.Proclaim(election_pb2.ProclaimRequest())) == missing
    observed.cancel()


MEMBER_NOT_FOUND = ("NOT_FOUND", "etcdserver: member not found")
BAD_URLS = ("INVALID_ARGUMENT", "etcdserver: given member URLs are invalid")


async def test_bad_member_urls(either: Client) -> None:
    for urls in ([], ["nonsense"], ["http://a"], ["http://a:1/path"]):
        add = rpc_pb2.MemberAddRequest(peerURLs=urls)
        assert await refusal(either.cluster.MemberAdd(add)) == BAD_URLS


@pytest.fixture
def change(either: Client, request: pytest.FixtureRequest) -> Any:
    """A function that sends a membership change once the store can accept one.

    etcd 3.4 answers a change before its Raft node has marked it as applied, and silently drops
    another that arrives in between. A write is only committed after that mark. Podling must accept
    changes back to back, so it gets no such help.
    """

    async def send(method: Any, message: Any) -> Any:
        if request.node.callspec.params["either"] == "etcd":
            await either.kv.Put(rpc_pb2.PutRequest(key=b"barrier"))
        return await method(message, timeout=PATIENCE)

    return send


async def test_what_the_cluster_service_refuses(either: Client, change: Any) -> None:
    cluster = either.cluster
    (me,) = (await cluster.MemberList(rpc_pb2.MemberListRequest())).members
    unknown = rpc_pb2.MemberPromoteRequest(ID=4711)
    assert await refusal(change(cluster.MemberPromote, unknown)) == MEMBER_NOT_FOUND
    taken = rpc_pb2.MemberAddRequest(peerURLs=me.peerURLs)
    assert await refusal(change(cluster.MemberAdd, taken)) == (
        "FAILED_PRECONDITION", "etcdserver: Peer URLs already exists"
    )  # fmt: skip
    promote = rpc_pb2.MemberPromoteRequest(ID=me.ID)
    assert await refusal(change(cluster.MemberPromote, promote)) == (
        "FAILED_PRECONDITION", "etcdserver: can only promote a learner member"
    )  # fmt: skip
    last = rpc_pb2.MemberRemoveRequest(ID=me.ID)
    # The code is another in 3.4, which does not know the text as one of its own.
    assert (await refusal(change(cluster.MemberRemove, last)))[1] == (
        "etcdserver: re-configuration failed due to not enough started members"
    )
    added = await change(
        cluster.MemberAdd, rpc_pb2.MemberAddRequest(peerURLs=["http://127.0.0.1:1"], isLearner=True)
    )
    assert added.member.isLearner
    assert not added.member.name
    another = rpc_pb2.MemberAddRequest(peerURLs=["http://127.0.0.1:2"], isLearner=True)
    assert await refusal(change(cluster.MemberAdd, another)) == (
        "FAILED_PRECONDITION", "etcdserver: too many learner members in cluster"
    )  # fmt: skip
    not_ready = rpc_pb2.MemberPromoteRequest(ID=added.member.ID)
    assert await refusal(change(cluster.MemberPromote, not_ready)) == (
        "FAILED_PRECONDITION",
        "etcdserver: can only promote a learner member which is in sync with leader",
    )
    removed = await change(cluster.MemberRemove, rpc_pb2.MemberRemoveRequest(ID=added.member.ID))
    assert [member.ID for member in removed.members] == [me.ID]


async def test_what_the_maintenance_service_refuses(either: Client) -> None:
    await either.kv.Put(rpc_pb2.PutRequest(key=b"a"))
    maintenance = either.maintenance
    move = rpc_pb2.MoveLeaderRequest(targetID=4711)
    assert await refusal(maintenance.MoveLeader(move)) == (
        "FAILED_PRECONDITION", "etcdserver: bad leader transferee"
    )  # fmt: skip
    future = rpc_pb2.HashKVRequest(revision=9)
    assert await refusal(maintenance.HashKV(future)) == (
        "OUT_OF_RANGE", "etcdserver: mvcc: required revision is a future revision"
    )  # fmt: skip


async def test_a_snapshot_ends_with_its_hash(either: Client) -> None:
    call = either.maintenance.Snapshot(rpc_pb2.SnapshotRequest())
    pieces = []
    while (piece := await call.read()) is not grpc.aio.EOF:
        pieces.append(piece)
    size = sum(len(piece.blob) for piece in pieces)
    assert size % 512 == 32
    assert pieces[-1].remaining_bytes == 0
    assert len(pieces[-1].blob) == 32
