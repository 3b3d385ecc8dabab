"""Followers learn of a commit without waiting for a heartbeat."""

import asyncio
from pathlib import Path

import pytest

from podling.controlplane.replica.commit_notices import PATIENCE, CommitNotices
from podling.tools.simulate.event_loop import VirtualTime
from tests.controlplane.replica.group import memory_group
from tests.controlplane.replica.stage import at, now
from tests.virtual_time import in_virtual_time


@pytest.mark.parametrize("writer", [1, 2])
async def test_a_write_reaches_the_only_follower_without_a_heartbeat(
    tmp_path: Path, writer: int
) -> None:
    settings = {"heartbeat_interval": 1000.0, "election_timeout": 10_000.0, "stop_timeout": 0.01}
    async with memory_group(tmp_path, size=2, **settings) as (group, _):
        await group.leader()
        for number in range(10):
            await group.replicas[writer].propose(b"%d" % number)

        assert len(await group.equal()) == 10


def test_notices_are_held_only_while_the_leader_alone_writes_back_to_back() -> None:
    time = VirtualTime(lambda process, error, text: pytest.fail(f"{text}: {error!r}"))
    woken = []
    notices = CommitNotices(time.new_loop("leader"), lambda: woken.append(time.now))

    def write() -> bool:
        notices.proposed()
        notices.committed()
        return notices.held

    assert [write(), write(), write()] == [False, True, True]
    time.run_until(lambda: bool(woken), lambda loop: None)
    assert (woken, notices.held) == ([PATIENCE], False)
    notices.asked()
    assert [write(), write()] == [False, False]


@in_virtual_time
async def test_a_held_notice_is_released_once_unless_an_append_carries_it() -> None:
    woken = []
    notices = CommitNotices(asyncio.get_running_loop(), lambda: woken.append(now()))
    assert not notices.held
    steps = [
        (0.0, notices.asked, False),
        (0.098, notices.committed, False),
        (0.099, notices.proposed, False),
        (0.1005, notices.proposed, True),
        (0.101, notices.committed, True),
        (0.102, notices.proposed, True),
        (0.11, notices.committed, True),
        (0.111, notices.committed, True),
        (0.12, notices.proposed, False),
        (0.2, notices.asked, False),
        (0.21, notices.committed, False),
        (0.211, notices.proposed, False),
    ]
    for seconds, step, held in steps:
        await at(seconds)
        step()
        assert notices.held == held, seconds
    notices.committed()
    await at(1)
    assert woken == [0.113]
