"""Each fact of an inspection appears in its place, as text and as JSON."""

from pathlib import Path

from podling.controlplane.raft.messages import Entry, EntryKind, HardState, SnapshotMeta
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.store.offline.inspection import Inspection
from podling.controlplane.store.offline.inspection_text import as_json, lines
from podling.controlplane.store.offline.log_inspection import LogReport, Problem, SegmentReport
from podling.controlplane.store.offline.snapshot_inspection import SnapshotReport, StateSummary
from podling.controlplane.wal.segments import Identity, Segment

JOINT = Configuration(frozenset({16, 10}), frozenset({11}), frozenset({12}))
FULL = Inspection(
    Path("/d"),
    2,
    Identity(0xC1, 0xA),
    LogReport(
        [
            SegmentReport(Segment(Path("/d/one"), 1, 5), 900, 4, {2, 1}, 5, 7, 800),
            SegmentReport(Segment(Path("/d/two"), 2, 8)),
        ],
        hard_state=HardState(3, 0xB, 6),
        entries=[Entry(index, 3, EntryKind.NOOP, b"") for index in (5, 6, 7)],
    ),
    [
        SnapshotReport(Path("/d/new"), 10, None, None, "broken"),
        SnapshotReport(
            Path("/d/old"), 70, SnapshotMeta(5, 3, JOINT), StateSummary(9, 8, 1, 3, 4, 5, 2)
        ),
    ],
    [Problem(Path("/d/new"), 0, "broken", "Wait", harmless=True)],
)
EMPTY = Inspection(Path("/d"), problems=[Problem(Path("/d/id"), None, "missing", "Restore")])


def test_the_text_has_every_fact():
    assert list(lines(FULL, (6, 6))) == [
        "/d",
        "  identity       member a of cluster c1, format 2",
        "  hard state     term 3, vote for b, 6 entries committed",
        "  configuration  voters a, 10; outgoing voters b; learners c (entry 5)",
        "log: 2 segments, entries 5 to 7",
        "  one  900 bytes, 800 used  4 records of format 1 and 2  entries 5 to 7",
        "  two  0 bytes, 0 used  0 records of format unknown  no entries",
        "snapshots: 2",
        "  new  10 bytes  damaged",
        "  old  70 bytes  entry 5 of term 3  whole: revision 9, compacted at 8, 1 key, 3 leases",
        "    voters a, 10; outgoing voters b; learners c",
        "entries:",
        "  6  term 3  NOOP  0 bytes  a leader's first entry",
        "problems: 1, none of which keeps a member from starting",
        "  /d/new at byte 0: broken",
        "    to do: Wait",
    ]


def test_the_json_has_every_fact():
    segment = "file", "sequence", "size", "end", "records", "formats", "firstIndex", "lastIndex"
    snapshot = "file", "size", "index", "term", "voters", "whole", "state"
    counts = {"keys": 1, "leases": 3, "users": 4, "roles": 5}
    state = {"revision": 9, "compactRevision": 8, "clusterVersion": 2, **counts}
    assert as_json(FULL, (6, 6)) == {
        "path": "/d",
        "format": 2,
        "clusterID": "c1",
        "memberID": "a",
        "hardState": {"term": 3, "vote": "b", "commit": 6},
        "configuration": {"index": 5, "voters": ["a", "10"], "outgoing": ["b"], "learners": ["c"]},
        "segments": [
            dict(zip(segment, ("one", 1, 900, 800, 4, [1, 2], 5, 7), strict=True)),
            dict(zip(segment, ("two", 2, 0, 0, 0, [], 0, 0), strict=True)),
        ],
        "snapshots": [
            dict(zip(snapshot, ("new", 10, None, None, None, False, None), strict=True)),
            dict(zip(snapshot, ("old", 70, 5, 3, ["a", "10"], True, state), strict=True)),
        ],
        "entries": [
            {"index": 6, "term": 3, "kind": "NOOP", "size": 0, "text": "a leader's first entry"}
        ],
        "problems": [
            {"file": "/d/new", "offset": 0, "what": "broken", "remedy": "Wait", "harmless": True}
        ],
        "starts": True,
    }


def test_what_is_unknown_is_shown_as_such():
    assert list(lines(EMPTY, None))[1:] == [
        "  identity       unknown, format unknown",
        "  hard state     term 0, vote for none, 0 entries committed",
        "log: 0 segments, no entries",
        "snapshots: 0",
        "problems: 1, and no member would start",
        "  /d/id: missing",
        "    to do: Restore",
    ]
    unknown = {name for name, value in as_json(EMPTY, None).items() if value is None}
    assert unknown == {"format", "clusterID", "memberID", "configuration"}
