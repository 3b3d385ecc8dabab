"""A write of several Readies leaves the vote and the entries that single writes would leave."""

import contextlib

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState, SnapshotMeta
from podling.controlplane.raft.rawnode import Ready
from podling.controlplane.raft.state import Role
from podling.controlplane.replica.persister import Persister
from podling.controlplane.wal.disk import OsDisk, ThreadWorker
from podling.controlplane.wal.log_reader import read_log
from podling.controlplane.wal.log_writer import LogWriter
from podling.controlplane.wal.segments import Identity
from tests.waiting import until

VOTE = HardState(3, 7, 0)
SNAPSHOT = SnapshotMeta(5, 2)


def ready(*entries, state=None, snapshot=None):
    """An entry is given as its index and term."""
    made = tuple(Entry(*each, EntryKind.COMMAND, b"x") for each in entries)
    return Ready(1, Role.FOLLOWER, 3, 2, state, snapshot, made, (), (), (), (), (), None)


@pytest.mark.parametrize(
    ("batch", "entries"),
    [
        ([ready(state=VOTE), ready()], [(1, 1)]),
        ([ready(state=HardState(2, 0, 0)), ready(state=VOTE)], [(1, 1)]),
        ([ready((2, 1), (3, 1)), ready((3, 3), state=VOTE)], [(1, 1), (2, 1), (3, 3)]),
        ([ready((2, 1), (3, 1)), ready((1, 3), state=VOTE)], [(1, 3)]),
        ([ready((2, 1), state=VOTE), ready(snapshot=SNAPSHOT)], []),
        ([ready(state=VOTE, snapshot=SNAPSHOT), ready((6, 3))], [(6, 3)]),
    ],
)
async def test_the_last_vote_and_the_last_version_of_each_entry_are_kept(tmp_path, batch, entries):
    writer = LogWriter(OsDisk(), tmp_path, read_log(OsDisk(), tmp_path, Identity(1, 1)))
    writer.open()()
    # The first keeps the disk busy, so that the others are written together.
    readies = [ready((1, 1), state=HardState(1, 0, 0)), *batch]
    written = []
    with contextlib.closing(ThreadWorker("log")) as worker:
        persister = Persister(writer, worker, written.extend, written.append)
        for each in readies:
            persister.add(each)
        await until(lambda: persister.idle)
    writer.close()()
    assert written == readies
    found = read_log(OsDisk(), tmp_path, Identity(1, 1))
    assert (found.hard_state.term, found.hard_state.vote) == (3, 7)
    assert [each[:2] for each in found.entries] == entries
