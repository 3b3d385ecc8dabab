"""A log that has lost what was acknowledged, or is lost itself: its member says what to do."""

import json
import random
import shutil
from pathlib import Path

import pytest

from podling.controlplane.raft.messages import Heartbeat
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.wal.errors import DataDirectoryError
from podling.tools.simulate.store.network import MemoryNetwork
from tests.controlplane.replica.contract_transport import Recorder
from tests.controlplane.replica.group import Group, memory_group
from tests.waiting import until


async def test_a_member_whose_acknowledged_entries_are_gone_ends_with_a_clear_text_alone(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    network = MemoryNetwork(random.Random(1))
    members = {1: Member("replica-1", ("http://1",)), 2: Member("replica-2", ("http://2",))}
    group = Group(
        tmp_path, lambda config: network.transport(config.member_id), members, {"remedy": "Mend it"}
    )
    leader = network.transport(2)
    leader.set_members(members, frozenset(), 0)
    await leader.start(Recorder())
    await group.start(1)
    # A leader says so only of entries that this member has acknowledged as durable.
    leader.send([Heartbeat(term=7, sender=2, to=1, commit=5)])
    await until(lambda: bool(group.failures), "the failure is reported")
    await group.stop()
    await leader.stop()

    (ended,) = [each for each in caplog.records if each.levelname == "CRITICAL"]
    assert ended.getMessage().endswith("gone from its disk. Mend it")
    assert not ended.exc_info


async def test_a_member_whose_log_is_gone_does_not_start_though_no_other_member_is_there(
    tmp_path: Path,
) -> None:
    """Its snapshot says that it had one: it may have voted, and acknowledged what came later."""
    async with memory_group(tmp_path, snapshot_count=10, remedy="Mend it") as (group, _):
        leader = await group.leader()
        for number in range(30):
            await leader.propose(b"%d" % number)
        await group.equal()
        await until(
            lambda: all(each.status().snapshot_index > 1 for each in group.replicas.values()),
            "all have a snapshot",
            group.describe,
        )
        await group.stop()
        shutil.rmtree(tmp_path / "replica-1" / "wal")

        with pytest.raises(
            DataDirectoryError, match=r"entry [0-9]+, but there is no log\. Restore.* Mend it$"
        ):
            await group.start(1)


@pytest.mark.parametrize("harm", [Path.unlink, lambda path: path.write_text("")])
async def test_the_advice_for_a_lost_identity_keeps_the_data(tmp_path: Path, harm) -> None:
    async with memory_group(tmp_path, 1) as (group, _):
        await (await group.leader()).propose(b"kept")
        await group.stop()
        identity = tmp_path / "replica-1" / "member.json"
        before = json.loads(identity.read_text())
        harm(identity)
        with pytest.raises(DataDirectoryError) as refused:
            await group.start(1)

        identity.write_text(str(refused.value).partition("write this into it: ")[2])
        assert json.loads(identity.read_text()) == before
        await group.start(1)


async def test_a_member_whose_snapshots_are_all_damaged_names_its_last_resort(tmp_path) -> None:
    async with memory_group(tmp_path, 1, snapshot_count=10, remedy="Mend it") as (group, _):
        leader = await group.leader()
        for number in range(30):
            await leader.propose(b"%d" % number)
        await until(lambda: leader.status().snapshot_index > 1, "it has a snapshot")
        await group.stop()
        for snapshot in (tmp_path / "replica-1" / "snapshots").iterdir():
            snapshot.write_bytes(b"")
        with pytest.raises(DataDirectoryError, match=r"restore this file.* Mend it$"):
            await group.start(1)
