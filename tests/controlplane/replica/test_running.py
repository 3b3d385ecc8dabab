"""A replica's start and stop, and the snapshots that bound its log in between."""

import contextlib
import threading

import pytest

from podling.controlplane.raft.messages import (
    AppendResponse,
    Heartbeat,
    InstallSnapshot,
    SnapshotMeta,
)
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.replica.members.membership import Membership, configuration_of
from podling.controlplane.replica.recovery import is_new, save_members
from podling.controlplane.replica.transport import TransportError
from podling.controlplane.wal import snapshot_file
from podling.controlplane.wal.data_dir import DataDir
from podling.controlplane.wal.errors import DataDirectoryError
from podling.controlplane.wal.log_reader import read_log
from podling.controlplane.wal.segments import Identity
from tests.controlplane.replica.group import memory_group
from tests.controlplane.replica.stage import ALONE, DATA, THREE, at, enveloped, staged
from tests.controlplane.wal.open_files import open_files

LARGE = enveloped(b"a" * 1000)


def bounds(replica):
    status = replica.status()
    return status.snapshot_index, status.first_index


async def write(stage, count, data=LARGE):
    for _ in range(count):
        await stage.append(data, commit=False)
        await stage.append()


@pytest.mark.parametrize(
    ("settings", "first"),
    [
        ({"catch_up_entries": 0}, 6),
        ({"catch_up_entries": 1}, 5),
        ({"catch_up_entries": 3}, 3),
        ({"catch_up_bytes": 2500}, 4),
        ({}, 1),
    ],
)
@staged
async def test_a_snapshot_leaves_the_configured_entries_for_slow_followers(stage, settings, first):
    replica = await stage.follow(snapshot_count=5, **settings)
    await write(stage, 3)
    assert bounds(replica) == (0, 1)
    await write(stage, 3)
    assert bounds(replica) == (5, first)


@pytest.mark.parametrize(("kept", "first"), [(0, 8), (5, 6)])
@staged
async def test_the_disk_keeps_two_snapshots_and_the_log_after_the_older_one(stage, kept, first):
    replica = await stage.follow(snapshot_bytes=3000, catch_up_entries=kept, segment_bytes=512)
    await write(stage, 9)
    assert stage.snapshots() == [7, 10]
    await replica.stop()
    assert read_log(stage.disk, DATA / "wal", Identity(0xC1, 1)).entries[0].index == first
    replica = await stage.start()
    assert (replica.applied_index, stage.ledger.commands) == (10, [b"a" * 1000] * 9)


@pytest.mark.parametrize("restart", [False, True])
@staged
async def test_a_received_state_is_not_saved_again_for_a_few_small_entries(stage, restart):
    replica = await stage.start(snapshot_count=2)
    await stage.install(1)
    if restart:
        await replica.stop()
        await stage.start(snapshot_count=2)
    await write(stage, 3, None)
    assert (stage.snapshots(), stage.ledger.commands) == ([0, 1], [b"restored"])
    await write(stage, 1)
    assert stage.snapshots() == [1, 5]


@staged
async def test_snapshots_of_leaders_do_not_pile_up(stage):
    await stage.follow()
    for index in (5, 6, 7):
        await stage.install(index)
    assert stage.snapshots() == [6, 7]


@staged
async def test_no_snapshot_gets_ahead_of_the_log_on_disk(stage):
    await stage.follow(snapshot_count=2)
    stage.slow_disk(0.1)
    await stage.append(LARGE)
    await at(1)
    assert stage.snapshots() == [0]
    stage.slow_disk(0)
    await write(stage, 1)
    assert stage.snapshots() == [0, 3]


async def begin_slow_snapshot(stage):
    """Entry 2 is being saved, and entry 3 is not committed yet."""
    replica = await stage.follow(snapshot_bytes=1000)
    await stage.append(LARGE, LARGE, commit=False)
    stage.slow_disk(0.1)
    await stage.hear(Heartbeat(2, 1, 1, 2))
    return replica


@staged
async def test_one_snapshot_is_saved_at_a_time_with_the_state_at_its_beginning(stage):
    replica = await begin_slow_snapshot(stage)
    assert not replica.snapshot_overdue
    await stage.append()
    assert replica.snapshot_overdue
    await at(1.5)
    assert (stage.snapshots(), replica.snapshot_overdue) == ([0, 2], False)
    await replica.stop()
    await stage.start()
    assert len(stage.ledger.commands) == 1


@staged
async def test_a_snapshot_that_the_leader_has_overtaken_does_not_delay_the_next(stage):
    replica = await begin_slow_snapshot(stage)
    await stage.install(9)
    await at(1.5)
    stage.slow_disk(0)
    await write(stage, 1)
    assert bounds(replica) == (10, 10)


@staged
async def test_stopping_abandons_an_unfinished_snapshot(stage):
    replica = await begin_slow_snapshot(stage)
    await replica.stop()
    assert stage.snapshots() == [0]


@staged
async def test_a_snapshot_that_cannot_be_written_is_removed_and_ends_the_replica(stage):
    await begin_slow_snapshot(stage)
    stage.disk.failing_syncs = 1
    await at(1)
    assert (stage.failures.pop()[1:], stage.snapshots()) == (("m1", OSError), [0])


@staged
async def test_an_entry_that_cannot_be_written_is_not_acknowledged(stage):
    await stage.follow()
    stage.disk.failing_syncs = 1
    await stage.append(None)
    assert (stage.failures.pop(), stage.link.sent) == ((0, "m1", OSError), [])


@staged
async def test_a_follower_behind_the_log_is_sent_the_snapshot_file(stage):
    replica = await stage.lead(snapshot_count=2, catch_up_entries=0)
    await stage.call(replica.propose(b"a"))
    await stage.acknowledge(3)
    stage.take()
    await stage.hear(AppendResponse(2, 1, 1, 2, True, 1, 1))
    ((message, file),) = stage.link.files
    assert message == InstallSnapshot(1, 2, 1, SnapshotMeta(2, 1, configuration_of(THREE)))
    expected = b"".join(snapshot_file.encode(0xC1, message.snapshot, [b'["a"]']))
    assert await file.size() == len(expected)
    assert [chunk async for chunk in file.read(7)] == [expected[7:]]
    assert (stage.take(), replica.status().peers[2].state) == ([], "snapshot")
    stage.link.receiver.snapshot_sent(2, True)
    assert replica.status().peers[2].state == "probe"


@pytest.mark.parametrize("room", [100, 1000], ids=["no members", "no log"])
@staged
async def test_a_first_start_on_a_full_disk_can_be_repeated(stage, room):
    stage.disk.capacity = room
    with pytest.raises(OSError, match="No space"):
        await stage.start()
    stage.disk.capacity = None
    assert (await stage.follow()).membership == THREE


@staged
async def test_a_replica_that_cannot_listen_does_not_run(stage):
    stage.link.error = TransportError("taken")
    with pytest.raises(TransportError):
        await stage.start()
    assert (stage.replica.node, stage.replica.leader, stage.replica.leads) == (None, 0, False)


@pytest.mark.parametrize(("join", "members"), [(False, THREE), (True, Membership())])
@staged
async def test_only_a_founder_takes_the_members_from_its_first_settings(stage, join, members):
    await (await stage.start(join=join)).stop()
    replica = await stage.start(members=ALONE)
    assert (replica.membership, stage.ledger.restored) == (members, 0)


@staged
async def test_stored_members_without_addresses_must_be_in_the_settings(stage):
    with contextlib.closing(DataDir.open(stage.disk, DATA, Identity(0xC1, 1))) as directory:
        assert is_new(directory)
        save_members(directory, Configuration(THREE.voters))
        assert not is_new(directory)
    with pytest.raises(DataDirectoryError, match=r"members 1, 2, 3, .* does not list 2, 3:"):
        await stage.start(members=ALONE)
    assert (await stage.start()).membership == THREE


@staged
async def test_a_log_without_recorded_members_has_those_of_the_settings(stage):
    await (await stage.follow()).stop()
    stage.disk.remove(snapshot_file.path_of(DATA / "snapshots", SnapshotMeta()))
    replica = await stage.start()
    assert (replica.node.configuration, stage.snapshots()) == (Configuration(THREE.voters), [])


async def test_a_stopped_replica_leaves_no_thread_and_no_open_file(tmp_path):
    threads = set(threading.enumerate())
    async with memory_group(tmp_path, size=1):
        assert open_files(tmp_path)
    assert set(threading.enumerate()) <= threads
    assert open_files(tmp_path) == []


@staged
async def test_entries_after_a_snapshot_do_not_count_among_those_kept_before_it(stage):
    replica = await stage.follow(snapshot_count=2, catch_up_bytes=30)
    await stage.append(None, LARGE, commit=False)
    await stage.hear(Heartbeat(2, 1, 1, 2))
    assert bounds(replica) == (2, 2)
