"""The cluster's books: whatever the order of news, sums equal what is on each node."""

from collections import Counter
from dataclasses import replace
from random import Random

from podling.controlplane.scheduler.domain_counts import PodQuery
from podling.controlplane.scheduler.node_info import NodeInfo, node_facts
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Cluster, Snapshot
from podling.kube.objects import quantity
from tests.controlplane.scheduler.objects import a_node, a_pod, node
from tests.manifests import an_owner

AWAY = {
    "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}
}


class OfAppX(PodQuery):
    def matches(self, pod: PodInfo) -> bool:
        return pod.labels.get("app") == "x"


def cluster(*names: str) -> Cluster:
    made = Cluster()
    for name in names:
        made.set_node(node_facts(node(name)))
    return made


def where(books: Cluster) -> dict[str, set[str]]:
    return {info.facts.name: set(info.pods) for info in books.snapshot().nodes}


def check(books: Cluster) -> None:
    """Every sum is what its pods add up to."""
    for info in books.snapshot().nodes:
        again = NodeInfo(info.facts)
        for pod in info.pods.values():
            again.add(pod)
        assert +info.requested == again.requested
        assert (info.assumed_cpu, info.assumed_memory) == (again.assumed_cpu, again.assumed_memory)
        assert sorted(info.host_ports) == sorted(again.host_ports)
        owned = [pod.group for pod in info.pods.values() if pod.group and not pod.deleting]
        assert dict(info.groups) == dict(Counter(owned))
    snapshot = books.snapshot()
    again_all = Snapshot.of(snapshot.nodes)
    assert set(snapshot.affinities) >= set(again_all.affinities)
    assert set(snapshot.label_keys) == again_all.label_keys
    query = OfAppX("kubernetes.io/hostname")
    assert snapshot.count(query) == again_all.count(query)
    assert snapshot.image_nodes == again_all.image_nodes


def test_an_assumed_pod_counts_at_once_and_is_settled_by_the_news() -> None:
    books = cluster("n1", "n2")
    pod = a_pod("a", requests={"cpu": "1"})
    books.assume(pod, "n1")
    assert where(books) == {"n1": {"default/a"}, "n2": set()}
    assert books.is_assumed(pod)
    assert not books.is_assumed(replace(pod, uid="another"))
    books.set_pod(replace(pod, node_name="n1"))
    assert not books.is_assumed(pod)
    assert not books.forget(pod.key)
    assert books.snapshot().nodes[0].requested["cpu"] == quantity.NANO


def test_a_refused_pod_makes_room_again() -> None:
    books = cluster("n1")
    books.assume(a_pod("a"), "n1")
    assert books.forget("default/a")
    assert where(books) == {"n1": set()}


def test_pods_of_an_unknown_node_are_counted_when_it_appears() -> None:
    books = cluster("n1")
    books.set_pod(a_pod("a", nodeName="n2"))
    books.set_pod(a_pod("b", nodeName="n2"))
    assert books.remove_pod("default/b")
    books.set_node(node_facts(node("n2")))
    assert where(books) == {"n1": set(), "n2": {"default/a"}}


def test_a_node_that_comes_back_has_its_pods() -> None:
    books = cluster("n1")
    books.set_pod(a_pod("a", nodeName="n1"))
    books.remove_node("n1")
    assert where(books) == {}
    books.set_node(node_facts(node("n1")))
    assert where(books) == {"n1": {"default/a"}}


def test_only_what_matters_for_scheduling_is_news_about_a_node() -> None:
    books = cluster("n1")
    assert not books.set_node(node_facts(node("n1")))
    assert books.set_node(node_facts(node("n1", cpu="8")))
    assert books.set_node(node_facts(node("n1", cpu="8", unschedulable=True)))


def test_removing_what_is_not_there_makes_no_room() -> None:
    assert not cluster("n1").remove_pod("default/none")


def test_the_books_are_right_after_any_story() -> None:
    rng = Random(3)
    books = cluster("n1", "n2")
    names = ["n1", "n2", "n3"]
    for _ in range(400):
        pod = a_pod(
            f"p{rng.randrange(8)}",
            requests={"cpu": str(rng.randrange(3)), "memory": "1Gi"},
            labels={"app": rng.choice("xy")},
            host_port=rng.choice([0, 80, 81]),
            affinity=rng.choice([{}, AWAY]),
            owner=rng.choice([None, an_owner("ReplicaSet")]),
            deleting=rng.random() < 0.3,
        )
        match rng.randrange(6):
            case 0:
                books.assume(pod, rng.choice(names))
            case 1:
                books.set_pod(replace(pod, node_name=rng.choice(names)))
            case 2:
                books.remove_pod(pod.key)
            case 3:
                books.forget(pod.key)
            case 4:
                images = dict.fromkeys(rng.sample("abc", 2), 1)
                books.set_node(replace(node_facts(node(rng.choice(names))), images=images))
            case 5:
                books.remove_node(rng.choice(names))
        check(books)


def test_the_binding_of_an_assumed_pod_is_no_further_change() -> None:
    books = cluster("n1")
    before = books.generation
    books.assume(a_pod("a"), "n1")
    books.set_pod(a_pod("a", nodeName="n1", phase="Running"))
    assert books.generation == before + 1


def test_a_node_is_promised_to_the_most_important() -> None:
    books = cluster("n1")
    lesser, greater = a_pod("lesser", priority=1), a_pod("greater", priority=2)
    assert books.nominate(lesser, "n1") == []
    assert books.nominate(greater, "n1") == [lesser]
    assert (books.nominated_node(lesser.key), books.nominated_node(greater.key)) == ("", "n1")
    books.withdraw(greater.key)
    assert books.snapshot().nominated == {}


def test_a_binding_that_adds_the_zone_of_the_node_is_no_news() -> None:
    made, zone = Cluster(), {"topology.kubernetes.io/zone": "a"}
    made.set_node(node_facts(node("n1", labels=zone)))
    assumed = made.assume(a_pod(labels={"app": "x"}), "n1")
    assert assumed == a_pod(labels={"app": "x", **zone}, nodeName="n1")


def test_each_change_that_could_affect_a_decision_is_a_new_generation() -> None:
    books = cluster("n1")
    for change in 2 * (
        lambda: books.set_node(node_facts(node("n2"))),
        lambda: books.set_node(node_facts(node("n2", cpu="1"))),
        lambda: books.set_pod(a_pod(nodeName="n2", affinity=AWAY)),
        lambda: books.nominate(a_pod("q"), "n1"),
        lambda: books.withdraw("default/q"),
        lambda: books.remove_node("n2"),
        lambda: books.remove_pod("default/p"),
    ):
        before = books.generation
        change()
        assert books.generation > before
    assert not books.snapshot().affinities


def test_a_confirmed_pod_gets_its_start_time_and_cannot_be_forgotten() -> None:
    books = cluster("n1")
    assumed = books.assume(a_pod(), "n1")
    assert books.set_pod(a_pod(nodeName="n1", startTime="now")) is assumed
    assert books.forget(assumed.key) is None
    assert books.pod(assumed.key).started == books.node("n1").pods[assumed.key].started == "now"
    assert not books.snapshot().affinities
    assert books.set_node(node_facts(node("n2")))


def test_equals_share_a_nomination_and_each_pod_has_one() -> None:
    books = cluster("n1", "n2")
    assert [books.nominate(a_pod(name), "n1") for name in "ab"] == [[], []]
    books.nominate(a_pod("a"), "n2")
    assert books.snapshot().nominated == {
        "n1": {"default/b": a_pod("b")},
        "n2": {"default/a": a_pod("a")},
    }
    assert [books.withdraw("default/a") for _ in range(2)] == [a_pod("a"), None]


def test_a_nominated_pod_counts_once_and_not_against_itself() -> None:
    pods = [a_pod(name, requests={"cpu": "1"}) for name in ("placed", "asks", "one", "two")]
    info = a_node(running=pods[:1])
    snapshot = Snapshot.of([info], {"n1": {pod.key: pod for pod in pods}})
    assert snapshot.promised(info, pods[1]).requested == {"cpu": 3 * quantity.NANO}
    assert snapshot.promised(info, a_pod(priority=1)) is info
    assert list(info.pods) == ["default/placed"]


def test_a_trial_node_is_counted_in_place_of_the_real_one() -> None:
    pods = [a_pod(name, labels={"app": "x"}) for name in "abc"]
    nodes = [a_node(name, pods, labels={"zone": ""}) for name in ("n1", "n2")]
    snapshot = Snapshot.of(nodes)
    trial = snapshot.replacing(nodes[0].without(["default/a"]))
    assert [each.count(OfAppX("zone")) for each in (trial, snapshot)] == [{"": 5}, {"": 6}]
    assert trial.count(OfAppX("rack")) == {}
