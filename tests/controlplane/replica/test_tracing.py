"""The reports about a replica's state and messages."""

from contextlib import aclosing

import pytest

from podling.controlplane.raft.messages import (
    AppendResponse,
    Heartbeat,
    InstallSnapshot,
    ProposeRequest,
    ReadIndexResponse,
    SnapshotMeta,
    VoteResponse,
)
from podling.controlplane.replica import tracing
from podling.controlplane.replica.errors import ReplicaStopped
from tests.controlplane.replica.stage import ALONE, ELECTION, THREE, at, enveloped, now, staged

FIELDS = ("direction", "peer", "type", "refused", "count", "entries", "term", "index")


def rows(*values):
    return [dict(zip(FIELDS, each, strict=True)) for each in values]


@staged
async def test_a_report_has_the_state_and_what_happened_since_the_last_one(stage):
    replica = await stage.follow(members={**ALONE, 2: THREE.members[2]})
    await at(1.9)
    async with aclosing(tracing.reports(replica, bytes.decode)) as reports:
        await anext(reports)
        await at(2)
        await stage.hear(VoteResponse(2, 1, 2, True, pre=True))
        await stage.hear(VoteResponse(2, 1, 2, True))
        await stage.acknowledge(2)
        await stage.calls([replica.propose(b"a"), replica.propose(b"b")])
        report = await anext(reports)
        assert await anext(reports) == report | {"changes": [], "messages": []}
    assert (now(), replica.observers) == (2.2, [])
    assert report == {
        "name": "m1",
        "role": "leader",
        "term": 2,
        "leader": "m1",
        "voters": ["m1", "m2"],
        "log": {
            "first": 1,
            "last": 4,
            "commit": 2,
            "applied": 2,
            "terms": [1, 2, 2, 2],
            "subjects": ["", "", "a", "b"],
        },
        "followers": {"m2": {"match": 2, "state": "replicate", "active": True}},
        "changes": [
            {"role": "pre-candidate", "term": 1, "leader": ""},
            {"role": "candidate", "term": 2, "leader": ""},
            {"role": "leader", "term": 2, "leader": "m1"},
        ],
        "messages": rows(
            ("sent", "m2", "PreVoteRequest", False, 1, 0, 2, 1),
            ("received", "m2", "PreVoteResponse", False, 1, 0, 2, 0),
            ("sent", "m2", "VoteRequest", False, 1, 0, 2, 1),
            ("received", "m2", "VoteResponse", False, 1, 0, 2, 0),
            ("sent", "m2", "AppendRequest", False, 3, 3, 2, 4),
            ("received", "m2", "AppendResponse", False, 1, 0, 2, 2),
        ),
    }


@pytest.mark.parametrize(
    ("message", "refused", "entries", "index"),
    [
        (VoteResponse(0xAB, 1, 1, False), True, 0, 0),
        (AppendResponse(0xAB, 1, 1, 7, True), True, 0, 7),
        (ProposeRequest(0xAB, 1, 1, 7, (b"a", b"b")), False, 4, 0),
        (ReadIndexResponse(0xAB, 1, 1, 7, 8), False, 0, 8),
        (Heartbeat(0xAB, 1, 1, 1), False, 0, 1),
        (InstallSnapshot(0xAB, 1, 1, SnapshotMeta(1, 1)), False, 0, 1),
    ],
)
@staged
async def test_like_messages_of_a_stranger_are_summed_up_under_its_id(
    stage, message, refused, entries, index
):
    async with aclosing(tracing.reports(await stage.follow())) as reports:
        await anext(reports)
        await stage.hear(message, message)
        found = (await anext(reports))["messages"]
    assert found[:1] == rows(
        ("received", "ab", type(message).__name__, refused, 2, entries, 1, index)
    )


@staged
async def test_a_report_has_only_the_last_entries_and_changes(stage):
    replica = await stage.start()
    async with aclosing(tracing.reports(replica)) as reports:
        await anext(reports)
        await at(ELECTION)
        assert (await anext(reports))["changes"] == [
            {"role": "pre-candidate", "term": 0, "leader": ""}
        ]
        for term in range(1, 41):
            await stage.append(enveloped(b"private"), term=term)
        report = await anext(reports)
        await replica.stop()
        with pytest.raises(ReplicaStopped):
            await anext(reports)
    assert report["log"]["terms"] == list(range(9, 41))
    assert [each["term"] for each in report["changes"]] == list(range(25, 41))
    assert "private" not in repr(report)
