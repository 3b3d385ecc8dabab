import pytest

from podling.controlplane.controllers.housekeeping.garbage import GarbagePlan, plan_dependent
from podling.controlplane.controllers.housekeeping.owner_graph import FOREGROUND, Node, OwnerGraph
from podling.controlplane.controllers.housekeeping.owner_lookup import Owner
from podling.kube import kinds
from podling.kube.objects.meta import Object


def owned(uid: str, *owners: str, blocks: bool = False, **metadata: object) -> Object:
    references = [
        {"apiVersion": "v1", "kind": "Pod", "uid": owner, "blockOwnerDeletion": blocks}
        for owner in owners
    ]
    return {"metadata": {"uid": uid, "ownerReferences": references, **metadata}}


def test_dependents_are_looked_at_when_their_owner_goes() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.REPLICA_SET, "r", owned("1"))
    assert graph.observe(kinds.POD, "p", owned("2", "1")) == {"2"}
    assert graph.observe(kinds.REPLICA_SET, "r", None) == {"2"}


def test_a_change_that_has_nothing_to_do_with_owners_is_no_reason_to_look() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.POD, "p", owned("2", "1"))
    assert graph.observe(kinds.POD, "p", owned("2", "1", resourceVersion="7")) == set()


def test_an_owner_that_was_made_anew_is_another_one() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.REPLICA_SET, "r", owned("1"))
    graph.observe(kinds.POD, "p", owned("2", "1"))
    assert graph.observe(kinds.REPLICA_SET, "r", owned("9")) == {"2"}
    assert graph.get("1") is None
    assert list(graph.dependents("9")) == []


def test_an_owner_in_foreground_deletion_hears_of_each_dependent_that_goes() -> None:
    graph = OwnerGraph()
    going = owned("1", deletionTimestamp="2026-01-01T00:00:00Z", finalizers=[FOREGROUND])
    graph.observe(kinds.POD, "p", owned("2", "1", blocks=True))
    assert graph.observe(kinds.REPLICA_SET, "r", going) == {"1", "2"}
    assert graph.observe(kinds.POD, "late", owned("3", "1", blocks=True)) == set()
    assert graph.observe(kinds.POD, "p", None) == {"1"}


def test_who_loses_an_owner_is_no_longer_its_dependent() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.POD, "p", owned("2", "1"))
    assert [node.uid for node in graph.dependents("1")] == ["2"]
    graph.observe(kinds.POD, "p", owned("2"))
    assert list(graph.dependents("1")) == []
    graph.observe(kinds.POD, "p", None)
    assert len(graph) == 0


def test_what_owns_and_is_owned_by_nobody_is_left_alone() -> None:
    assert OwnerGraph().observe(kinds.POD, "p", owned("1")) == set()


def test_who_no_longer_blocks_its_owner_lets_it_go() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.REPLICA_SET, "r", owned("1"))
    graph.observe(kinds.POD, "p", owned("2", "1", blocks=True))
    assert graph.observe(kinds.POD, "p", owned("2", "1")) == {"1", "2"}
    assert graph.blocking("1") == []


def test_an_owner_does_not_wait_for_another_namespace() -> None:
    graph = OwnerGraph()
    graph.observe(kinds.NODE, "n", owned("0"))
    graph.observe(kinds.POD, "web/p", owned("1"))
    graph.observe(kinds.NAMESPACE, "db", owned("2", "0", "1", blocks=True))
    graph.observe(kinds.POD, "db/q", owned("3", "0", "1", blocks=True))
    graph.observe(kinds.POD, "web/q", owned("4", "0", "1", blocks=True))
    assert [node.uid for node in graph.blocking("0")] == ["2", "3", "4"]
    assert [node.uid for node in graph.blocking("1")] == ["2", "4"]


def node(*finalizers: str, deleting: bool = False) -> Node:
    return Node(kinds.POD, "p", "2", ("1",), frozenset(), deleting, frozenset(finalizers))


SOLID, ABSENT, WAITING, UNRESOLVED = Owner.SOLID, Owner.ABSENT, Owner.WAITING, Owner.UNRESOLVED


@pytest.mark.parametrize(
    ("dependent", "owners", "has_dependents", "expected"),
    [
        (node(), [SOLID], False, GarbagePlan()),
        (node(), [ABSENT], False, GarbagePlan(delete="Background")),
        (node(), [ABSENT], True, GarbagePlan(delete="Background")),
        (node(), [WAITING], False, GarbagePlan(delete="Background")),
        (node(), [WAITING], True, GarbagePlan(delete="Foreground")),
        (node("orphan"), [ABSENT], False, GarbagePlan(delete="Orphan")),
        (node(FOREGROUND), [ABSENT], False, GarbagePlan(delete="Foreground")),
        (node(deleting=True), [ABSENT], False, GarbagePlan()),
        (node(), [], False, GarbagePlan()),
        (node(), [ABSENT, SOLID, WAITING], False, GarbagePlan(keep=({"name": "1"},))),
        (node(), [ABSENT, UNRESOLVED], False, GarbagePlan()),
        (node(), [ABSENT, SOLID, UNRESOLVED], False, GarbagePlan()),
    ],
)
def test_an_object_goes_when_no_owner_is_left(
    dependent: Node, owners: list[Owner], has_dependents: bool, expected: GarbagePlan
) -> None:
    named = [({"name": str(number)}, state) for number, state in enumerate(owners)]
    assert plan_dependent(dependent, named, has_dependents=has_dependents) == expected


def test_the_graph_knows_the_highest_revision_that_is_a_number():
    graph = OwnerGraph()
    for version, highest in (("x", 0), ("7", 7), ("3", 7), ("12", 12)):
        graph.observe(kinds.POD, "p", owned("1", resourceVersion=version))
        assert graph.revision == highest


@pytest.mark.parametrize("deleting", [None, "2026-01-01T00:00:00Z"])
@pytest.mark.parametrize(
    ("finalizer", "checked"), [("orphan", {"1"}), (FOREGROUND, {"1", "2"}), ("other", set())]
)
def test_only_a_deletion_with_a_finalizer_of_the_collector_is_checked(deleting, finalizer, checked):
    graph = OwnerGraph()
    graph.observe(kinds.POD, "p", owned("2", "1"))
    owner = owned("1", deletionTimestamp=deleting, finalizers=[finalizer])
    assert graph.observe(kinds.POD, "o", owner) == (checked if deleting else set())


def test_a_change_in_the_middle_of_a_chain_concerns_both_neighbors():
    graph = OwnerGraph()
    going = {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [FOREGROUND]}
    graph.observe(kinds.POD, "top", owned("1", **going))
    assert graph.observe(kinds.POD, "middle", owned("2", "1", "unknown")) == {"2"}
    graph.observe(kinds.POD, "low", owned("3", "2"))
    assert graph.observe(kinds.POD, "middle", owned("2", "1", "1")) == {"1", "2"}
    assert graph.observe(kinds.POD, "middle", owned("2", "1", "1", finalizers=["x"])) == {"2"}
    assert graph.observe(kinds.POD, "middle", owned("4", "3")) == {"1", "3", "4"}
    assert graph.observe(kinds.POD, "never", None) == set()
    assert len(graph) == 3
