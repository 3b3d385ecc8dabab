"""What faults are allowed to harm."""

import pytest

from podling.cluster.state.faults import CUT, DELAY, EVERYBODY, FULL_DISK, KILL, SLOW_DISK, Fault
from podling.tools.chaos import impact

REPLICAS = ("a", "b", "c")
NODES = ("x", "y")


def killed(*processes):
    return Fault(KILL, processes[0], processes=processes)


def cut(target, peer=EVERYBODY, **options):
    return Fault(CUT, target, peer, loss=1.0, **options)


@pytest.mark.parametrize(
    ("faults", "broken"),
    [
        ([killed("a-store")], "a"),
        ([killed("a"), killed("b")], "ab"),
        ([killed("a-store"), Fault(FULL_DISK, "b")], "abc"),
        ([killed("a-store"), Fault(SLOW_DISK, "b"), Fault(DELAY, "c", EVERYBODY)], "a"),
        ([cut("a", "b")], ""),
        ([cut("a", "b"), cut("a", "c")], "a"),
        ([cut("a", one_way=True)], "a"),
        ([killed("a-store"), cut("b", "c", one_way=True)], "abc"),
    ],
)
def test_faults_of_replicas_may_cost_the_quorum_but_hit_no_node(faults, broken):
    found = impact.of(faults, REPLICAS, NODES)
    assert found == impact.Impact(has_quorum=broken != "abc", replicas=frozenset(broken))


@pytest.mark.parametrize(
    ("faults", "hit", "splits_pods"),
    [
        ([killed("x-shim")], "x", False),
        ([cut("x")], "x", False),
        ([Fault(DELAY, "x", EVERYBODY)], "x", True),
        ([cut("x", "y")], "", True),
        ([cut("x", "a"), cut("b", "x")], "", False),
        ([cut("x", "a"), cut("b", "x"), killed("c")], "x", False),
    ],
)
def test_a_node_is_not_hit_while_it_reaches_a_working_replica(faults, hit, splits_pods):
    found = impact.of(faults, REPLICAS, NODES)
    assert (found.nodes, found.splits_pods) == (set(hit), splits_pods)


def test_cutting_off_the_only_replica_hits_all_nodes():
    assert impact.of([cut("a")], ["a"], NODES) == impact.Impact(True, frozenset(NODES))


def test_half_of_the_replicas_are_enough_only_on_an_external_etcd():
    faults = [killed("a", "a-store")]
    assert not impact.of(faults, ["a", "b"], NODES).has_quorum
    assert impact.of(faults, ["a", "b"], NODES, stores=False).has_quorum
