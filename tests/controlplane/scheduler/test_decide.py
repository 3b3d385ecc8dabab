from collections import Counter
from dataclasses import replace
from random import Random

from podling.controlplane.scheduler.decide import Placement, Unschedulable
from podling.controlplane.scheduler.decide import decide as decide_by
from podling.controlplane.scheduler.node_info import NodeInfo, node_facts
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import Profile
from podling.controlplane.scheduler.snapshot import Cluster, Snapshot
from tests.controlplane.scheduler.objects import (
    a_node,
    a_pod,
    a_profile,
    expression,
    node,
    node_affinity,
)
from tests.manifests import an_owner

DICE = Random(5)


def on(*nodes: NodeInfo) -> Snapshot:
    return Snapshot.of(nodes)


def decide(pod: PodInfo, snapshot: Snapshot, rng: Random) -> Placement | Unschedulable:
    return decide_by(pod, snapshot, a_profile(), rng)


def why(verdict: Placement | Unschedulable) -> str:
    assert isinstance(verdict, Unschedulable)
    return verdict.message


def test_the_only_node_that_may_gets_the_pod() -> None:
    nodes = on(a_node("n1", unschedulable=True), a_node("n2"), a_node("n3", cpu="1"))
    assert decide(a_pod(requests={"cpu": "2"}), nodes, DICE) == Placement("n2", 1)


def test_why_no_node_will_do_is_said_in_the_usual_words() -> None:
    nodes = on(
        a_node("n1", unschedulable=True),
        a_node("n2", cpu="1", memory="1Gi"),
        a_node("n3", cpu="1"),
        a_node("n4", taints=[{"key": "k", "value": "v", "effect": "NoExecute"}]),
    )
    assert why(decide(a_pod(requests={"cpu": "2", "memory": "2Gi"}), nodes, DICE)) == (
        "0/4 nodes are available: 1 Insufficient memory, 1 node(s) had untolerated taint(s), "
        "1 node(s) were unschedulable, 2 Insufficient cpu."
    )


def test_no_nodes_at_all_is_said_too() -> None:
    assert decide(a_pod(), on(), DICE) == Unschedulable("no nodes available to schedule pods")


def test_replicas_are_spread_evenly() -> None:
    cluster = Cluster()
    for name in ("n1", "n2", "n3"):
        cluster.set_node(node_facts(node(name)))
    for number in range(9):
        place(cluster, a_pod(f"p{number}", owner=an_owner("ReplicaSet", "web")))
    assert [len(info.pods) for info in cluster.snapshot().nodes] == [3, 3, 3]


def test_lonely_pods_are_spread_by_the_room_they_take() -> None:
    cluster = Cluster()
    for name in ("n1", "n2", "n3"):
        cluster.set_node(node_facts(node(name)))
    for number in range(6):
        place(cluster, a_pod(f"p{number}"))
    assert [len(info.pods) for info in cluster.snapshot().nodes] == [2, 2, 2]


def place(cluster: Cluster, pod: PodInfo) -> None:
    verdict = decide(pod, cluster.snapshot(), DICE)
    assert isinstance(verdict, Placement)
    cluster.assume(pod, verdict.node_name)


def test_equal_nodes_are_chosen_by_the_rng() -> None:
    nodes = on(a_node("n1"), a_node("n2"))
    rng = Random(1)
    chosen: Counter[str] = Counter()
    for _ in range(200):
        verdict = decide(a_pod(), nodes, rng)
        assert isinstance(verdict, Placement)
        chosen[verdict.node_name] += 1
    assert min(chosen["n1"], chosen["n2"]) > 60
    assert decide(a_pod(), nodes, Random(9)) == decide(a_pod(), nodes, Random(9))


def test_in_a_large_cluster_not_every_node_is_asked() -> None:
    nodes = on(*(a_node(f"n{number}") for number in range(50)))
    rng, profile = Random(2), replace(a_profile(), min_feasible_nodes=5)
    verdicts = [decide_by(a_pod(), nodes, profile, rng) for _ in range(50)]
    assert {verdict.feasible for verdict in verdicts if isinstance(verdict, Placement)} == {5}
    assert len(set(verdicts)) > 20


def test_in_a_large_cluster_the_one_node_that_will_do_is_found() -> None:
    small = [a_node(f"n{number}", cpu="1") for number in range(300)]
    nodes = on(*small, a_node("big", cpu="64"))
    assert decide(a_pod(requests={"cpu": "32"}), nodes, DICE) == Placement("big", 1)


def test_only_the_node_that_a_pod_names_gives_its_reason() -> None:
    terms = [{"matchFields": [expression("metadata.name", "In", "n1")]}]
    pod = a_pod(affinity=node_affinity("required", {"nodeSelectorTerms": terms}))
    nodes = Snapshot.of([a_node("n1", pods="0"), a_node("n2", unschedulable=True)])
    message = decide(pod, nodes, Random(1)).message
    assert message.endswith("1 Too many pods, 1 node(s) didn't satisfy plugin(s) [NodeAffinity].")


def test_a_nominated_node_that_fits_is_taken_without_scoring() -> None:
    nodes = on(a_node("empty"), a_node("busy", [a_pod("other")]), a_node("full", pods="0"))
    for nominated, chosen in (("busy", "busy"), ("full", "empty")):
        pod = a_pod(status={"nominatedNodeName": nominated})
        assert decide(pod, nodes, DICE).node_name == chosen


def test_the_names_in_a_term_must_agree_and_those_of_terms_add_up() -> None:
    def naming(*terms: str, operator: str = "In") -> Placement | Unschedulable:
        listed = [
            {"matchFields": [expression("metadata.name", operator, name) for name in term]}
            for term in terms
        ]
        pod = a_pod(affinity=node_affinity("required", {"nodeSelectorTerms": listed}))
        return decide(pod, on(*map(a_node, "abc"), a_node("d", pods="0")), DICE)

    assert naming("a", "b", "x").feasible == naming("a", operator="NotIn").feasible == 2
    assert why(naming("ab")) == "0/4 nodes are available: pod affinity terms conflict."
    assert naming("d").rejected_by == {"NodeAffinity", "NodeResourcesFit"}


def test_a_refusal_says_who_refused_and_whether_nodes_were_tried() -> None:
    nodes = on(a_node(pods="0"))
    pod = a_pod(resourceClaims=[{"name": "gpu", "resourceClaimName": "absent"}])
    whole = decide_by(pod, nodes, a_profile(PodVolumes("no claim")), DICE)
    assert whole == Unschedulable("0/1 nodes are available: no claim.", {"VolumeBinding"})
    tried = decide(a_pod(), nodes, DICE)
    assert tried == Unschedulable("0/1 nodes are available: 1 Too many pods.", {"NodeResourcesFit"})
    assert (whole.filtered, tried.filtered) == (False, True)
    assert decide(
        a_pod(status={"nominatedNodeName": "a"}), on(*map(a_node, "ab")), DICE
    ) == Placement("a", 1)


def test_a_profile_without_node_affinity_ignores_the_names_of_nodes() -> None:
    terms = [{"matchFields": [expression("metadata.name", "In", "absent")]}]
    pod = a_pod(affinity=node_affinity("required", {"nodeSelectorTerms": terms}))
    assert decide_by(pod, on(a_node()), Profile(()), DICE) == Placement("n1", 1)


def test_the_better_of_two_nodes_is_always_chosen() -> None:
    nodes = on(a_node("small"), a_node("large", cpu="8"))
    assert {decide(a_pod(), nodes, Random(seed)) for seed in range(9)} == {Placement("large", 2)}
