"""What a replica reports about all replicas, given their answers."""

from dataclasses import replace

import pytest

from podling.programs.replica.cluster_report import cluster_report
from tests.podling.cluster.state.sample import CLUSTER

ENTRIES = [replace(CLUSTER.replicas[0], name=f"replica-{n}", member_id=10 + n) for n in (1, 2, 3)]


def state(number, role="follower", leader_id=12, **fields):
    usual = {"term": 2, "commit_index": 9, "applied_index": 8, "learner": False}
    known = {"member_id": 10 + number, "leader_id": leader_id, "names": {}, "peers": {}}
    return {"replica": {"role": role, **usual, **known, **fields}}


def peer(match_index, lag_seconds=0.0):
    return {"match_index": match_index, "lag_seconds": lag_seconds}


def report(*states):
    names = (each.name for each in ENTRIES)
    return cluster_report(CLUSTER, "replica-1", ENTRIES, dict(zip(names, states, strict=True)))


def rows(*states):
    return [(e.role, e.reachable, e.lag_entries, e.lag_seconds) for e in report(*states).replicas]


@pytest.mark.parametrize(
    ("own", "leader"),
    [
        (state(1), "replica-2"),
        (state(1, leader_id=99, names={"63": "replica-3"}), "replica-3"),
        (state(1, leader_id=0), ""),
        ({}, ""),
    ],
    ids=["another", "a repaired one", "during an election", "with an external etcd"],
)
def test_only_the_replica_that_leads_is_named(own, leader):
    found = report(own, None, None)
    assert found.leader == leader
    assert [each.name for each in found.replicas if each.role == "leader"] == leader.split()


@pytest.mark.parametrize(
    ("third", "expected"),
    [(state(3, learner=True), ("learner", True)), (None, ("", False))],
    ids=["a learner", "a dead one"],
)
def test_each_replica_tells_its_role_and_the_leader_tells_the_lags(third, expected):
    leader = state(2, "leader", peers={"b": peer(10), "d": peer(4, 1.5)})
    assert rows(state(1), leader, third) == [
        ("follower", True, 0, 0.0),
        ("leader", True, 0, 0.0),
        (*expected, 5, 1.5),
    ]


def test_the_lags_are_those_of_the_latest_leader():
    deposed = state(1, "leader", 11, term=1, peers={"c": peer(0), "d": peer(0)})
    leader = state(2, "leader", peers={"b": peer(7)})
    assert [each[2] for each in rows(deposed, leader, None)] == [2, 0, None]


def test_without_a_leader_no_lag_is_known():
    assert rows(state(1, "pre-candidate", 0), None, None)[0] == ("candidate", True, None, None)


def test_replicas_on_an_external_etcd_are_reachable_without_a_role():
    assert [each[:2] for each in rows({}, {}, None)] == [("", True), ("", True), ("", False)]
