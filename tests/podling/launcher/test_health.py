"""`podling status` names the broken part of a single-machine cluster, and no healthy one."""

from dataclasses import replace

import pytest

from podling.cluster.state.faults import CUT, EVERYBODY, Fault
from podling.launcher import health
from podling.launcher.status import ClusterStatus, NodeState, ReplicaState

NODE = NodeState("node-1", "True", "127.0.0.1", 1, 2, registered=True)
UNLISTED = {"ready": "Unknown", "registered": None}


def problems(node=(), failing="", role="follower", **facts):
    """Return the problems if the replicas with the numbers in `failing` do not serve."""
    replicas = tuple(
        ReplicaState(f"replica-{n}", role, 1, 1, 1, 1, 2, n not in failing, "E" * (n in failing))
        for n in "123"
    )
    seen = ClusterStatus("dir", "", replicas, (replace(NODE, **dict(node)),))
    host = health.Host(**facts)
    return [*health.host_problems(host, ""), *health.cluster_problems(seen, host, has_stores=True)]


def cut(*targets):
    return tuple(Fault(CUT, target, EVERYBODY) for target in targets)


def test_a_healthy_cluster_has_no_problem():
    assert not problems()


@pytest.mark.parametrize(
    ("node", "facts", "cause", "remedy"),
    [
        ({"registered": False}, {}, "the Node node-1 was deleted", "podling up"),
        ({"registered": False}, {"refusals": {"node-1": "refused"}}, "node-1 is not", "refused"),
        ({"registered": None}, {}, "the nodes could not be checked", "podling logs"),
        ({}, {"faults": cut("node-1")}, "node-1 is not Ready while", "chaos heal"),
        (
            {"ready": "False", "message": "Hung."},
            {},
            "node-1 is not Ready: Hung;",
            "restart node-1",
        ),
        ({}, {"paused": ("node-1-shim",)}, "node-1-shim is paused", "resume node-1"),
        ({}, {"paused": ("node-1-shim", "node-1")}, "node-1 is paused", "resume node-1"),
    ],
)
def test_a_node_that_is_not_ready_has_one_cause_and_its_remedy(node, facts, cause, remedy):
    found = problems({"ready": "Unknown"} | node, **facts)
    (text,) = [each for each in found if not each.startswith("a fault is in force")]
    assert text.startswith(cause) and text.endswith(remedy)


def test_a_paused_fork_server_is_named():
    found = problems(paused_helpers={"forkserver": 7})
    assert found == ["forkserver is paused; let it continue with: kill -CONT 7"]


def test_a_replica_that_is_cut_off_is_named():
    _, found = problems(failing="2", faults=cut("replica-2"))
    assert found.startswith("replica-2 does not serve: E")


def test_the_healthy_replica_is_not_blamed_for_a_lost_quorum():
    found = str(problems(UNLISTED, "123", faults=cut("replica-1", "replica-2")))
    assert "no quorum" in found and "replica-3" not in found and "node" not in found


def test_followers_are_not_blamed_for_a_fault_of_their_leader():
    (found,) = problems(failing="23", role="leader", faults=cut("replica-1"))
    assert found.startswith("a fault is in force")


def test_each_replica_gives_its_error_if_nothing_explains_a_lost_quorum():
    assert str(problems(UNLISTED, "123", stopped=("node-1",))).count("does not serve") == 3


def test_api_servers_are_not_blamed_for_their_paused_stores():
    stores = tuple(f"replica-{n}-store" for n in "123")
    assert "there is no quorum" in problems(UNLISTED, "123", "silent", paused=stores)[-1]
