"""Whom a replica names as the leader."""

from dataclasses import replace

import pytest

from podling.controlplane.replica.status import ReplicaStatus
from podling.programs.replica.cluster_report import cluster_report
from tests.podling.cluster.state.sample import CLUSTER

ENTRIES = [replace(CLUSTER.replicas[0], name=f"replica-{n}", member_id=10 + n) for n in (1, 2, 3)]
FOLLOWER = ReplicaStatus(
    "replica-1", 11, 7, "follower", 2, 0, 5, 5, 1, 5, 0, frozenset(), {}, 1, 0, 0
)


@pytest.mark.parametrize(
    ("status", "leader"),
    [
        (replace(FOLLOWER, leader_id=12), "replica-2"),
        (replace(FOLLOWER, leader_id=99, names={99: "replica-3"}), "replica-3"),
        (FOLLOWER, ""),
        (None, ""),
    ],
    ids=["another", "a repaired one", "during an election", "with an external etcd"],
)
def test_only_the_replica_that_leads_is_named(status, leader):
    report = cluster_report(CLUSTER, "replica-1", ENTRIES, status)
    assert report.leader == leader
    assert [each.name for each in report.replicas if each.role == "leader"] == leader.split()
