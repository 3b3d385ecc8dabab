from podling.controlplane.scheduler.plugins.node_affinity import NodeAffinity
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects.node_selection import node_term
from tests.controlplane.scheduler.objects import (
    a_node,
    a_pod,
    expression,
    node_affinity,
    points,
    verdicts,
)
from tests.twin.objects import HOST, term


def test_preferred_terms_are_weighed() -> None:
    wishes = [
        {"weight": 30, "preference": {"matchExpressions": [expression("disk", "In", "ssd")]}},
        {"weight": 60, "preference": {"matchExpressions": [expression("zone", "Exists")]}},
    ]
    pod = a_pod(affinity=node_affinity("preferred", wishes))
    nodes = (
        a_node("n1"),
        a_node("n2", labels={"disk": "ssd"}),
        a_node("n3", labels={"zone": "a"}),
    )
    assert points(NodeAffinity(), pod, *nodes) == [0, 50, 100]
    assert points(NodeAffinity(), pod, nodes[0]) is None
    assert points(NodeAffinity(), a_pod(), *nodes) is None


def test_the_terms_of_the_profile_come_on_top_of_those_of_the_pod() -> None:
    terms = [node_term(term(HOST, name)) for name in "ab"]
    nodes = list(map(a_node, "abc"))
    assert verdicts(NodeAffinity(terms), a_pod(nodeSelector={HOST: "a"}), *nodes) == [
        [],
        ["node(s) didn't match Pod's node affinity/selector"],
        ["node(s) didn't match scheduler-enforced node affinity"],
    ]
    pod = a_pod(
        affinity=node_affinity("preferred", [{"weight": 1, "preference": term(HOST, "a", "b")}])
    )
    assert points(NodeAffinity(preferred=[(3, terms[0])]), pod, *nodes) == [100, 25, 0]


def test_no_affinity_allows_all_nodes_and_one_without_terms_allows_none() -> None:
    assert NodeAffinity().prepare(a_pod(), Snapshot.of([])) is None
    pod = a_pod(affinity=node_affinity("required", {"nodeSelectorTerms": []}))
    assert verdicts(NodeAffinity(), pod, a_node()) != [[]]
