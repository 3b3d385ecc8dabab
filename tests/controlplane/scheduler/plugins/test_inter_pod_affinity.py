from typing import Any

import pytest

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins import inter_pod_affinity
from podling.controlplane.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from podling.controlplane.scheduler.plugins.plugin import PodRejected
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, points
from tests.controlplane.scheduler.objects import verdicts as verdicts_of
from tests.twin.objects import HOST, beside, preferred


def term(app: str, topology_key: str = "zone", **more: Any) -> dict[str, Any]:
    return {
        "labelSelector": {"matchLabels": {"app": app}},
        "topologyKey": topology_key,
        **more,
    }


def wanting(rule: str, *terms: Any, app: str = "web", **more: Any) -> PodInfo:
    """`rule` is podAffinity or podAntiAffinity."""
    required = {"requiredDuringSchedulingIgnoredDuringExecution": list(terms)}
    return a_pod(labels={"app": app}, affinity={rule: required}, **more)


def verdicts(pod: PodInfo, *nodes: NodeInfo) -> list[list[str]]:
    return verdicts_of(InterPodAffinity(), pod, *nodes)


def zones(*running: list[PodInfo]) -> list[NodeInfo]:
    """Two nodes in zone a, one in zone b, one in none."""
    pods = [*running, [], [], [], []]
    return [
        a_node("n1", pods[0], labels={"zone": "a"}),
        a_node("n2", pods[1], labels={"zone": "a"}),
        a_node("n3", pods[2], labels={"zone": "b"}),
        a_node("n4", pods[3]),
    ]


CACHE = a_pod("cache", labels={"app": "cache"})
NEAR = [inter_pod_affinity.AFFINITY]
APART = [inter_pod_affinity.ANTI_AFFINITY]
UNWELCOME = [inter_pod_affinity.EXISTING_ANTI_AFFINITY]


def test_a_pod_goes_where_those_it_needs_are_near() -> None:
    pod = wanting("podAffinity", term("cache"))
    assert verdicts(pod, *zones([CACHE])) == [[], [], NEAR, NEAR]
    assert verdicts(pod, *zones()) == [NEAR] * 4


def test_the_first_of_those_who_want_to_be_together_may_start() -> None:
    pod = wanting("podAffinity", term("web"))
    assert verdicts(pod, *zones()) == [[], [], [], NEAR]
    running = a_pod("first", labels={"app": "web"})
    assert verdicts(pod, *zones([], [], [running])) == [NEAR, NEAR, [], NEAR]


def test_a_pod_keeps_away_from_those_it_shuns() -> None:
    pod = wanting("podAntiAffinity", term("web"))
    running = a_pod("first", labels={"app": "web"})
    assert verdicts(pod, *zones([running])) == [APART, APART, [], []]
    by_node = wanting("podAntiAffinity", term("web", "kubernetes.io/hostname"))
    assert verdicts(by_node, *zones([running])) == [APART, [], [], []]


def test_those_who_are_there_keep_others_away() -> None:
    choosy = wanting("podAntiAffinity", term("cache"), name="choosy")
    nodes = zones([choosy])
    assert verdicts(CACHE, *nodes) == [UNWELCOME, UNWELCOME, [], []]
    nodes[0].remove(choosy.key)
    assert verdicts(CACHE, *nodes) == [[]] * 4


def test_preferences_weigh_what_is_near() -> None:
    def wish(weight: int, app: str) -> dict[str, Any]:
        return {"weight": weight, "podAffinityTerm": term(app)}

    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    pod = a_pod(
        affinity={
            "podAffinity": {preferred: [wish(50, "cache")]},
            "podAntiAffinity": {preferred: [wish(100, "noisy")]},
        }
    )
    nodes = zones([CACHE], [], [a_pod("noisy", labels={"app": "noisy"})])
    found = points(InterPodAffinity(), pod, *nodes)
    assert found is not None
    assert found[0] == found[1] == 100
    assert found[2] == 0
    assert 60 < found[3] < 70
    assert points(InterPodAffinity(), a_pod(), *nodes) is None


def test_pods_that_are_there_may_like_to_have_another_near() -> None:
    nodes = zones([wanting("podAffinity", term("cache"))])
    assert points(InterPodAffinity(), CACHE, *nodes) == [100, 100, 0, 0]
    assert points(InterPodAffinity(hard_weight=0), CACHE, *nodes) is None


def test_one_neighbor_must_match_all_terms_in_all_their_domains() -> None:
    pod = wanting("podAffinity", term("web"), beside(HOST, {"tier": "1"}))
    halves = [a_pod("x", labels={"app": "web"}), a_pod("y", labels={"tier": "1"})]
    whole = a_pod("z", labels={"app": "web", "tier": "1"})
    assert verdicts(pod, *zones(halves)) == [NEAR] * 4
    assert verdicts(pod, *zones([whole])) == [[], NEAR, NEAR, NEAR]


def test_a_pod_is_not_the_first_if_any_of_its_domains_has_another() -> None:
    pod = wanting("podAffinity", term("web"), term("web", HOST))
    assert verdicts(pod, *zones([], [], [], [a_pod("x", labels={"app": "web"})])) == [NEAR] * 4


def test_any_term_of_an_anti_affinity_closes_its_domain() -> None:
    pod = wanting("podAntiAffinity", term("db"), term("cache", HOST), term("cache"))
    assert verdicts(pod, *zones([CACHE])) == [APART, APART, [], []]
    assert verdicts(CACHE, *zones([pod], [], [a_pod("plain")])) == [UNWELCOME, UNWELCOME, [], []]
    assert verdicts(
        pod, a_node(running=[a_pod("db", labels={"app": "db"})], labels={"zone": ""})
    ) == [APART]


def test_terms_about_other_pods_do_not_concern_a_pod() -> None:
    nodes = zones([wanting("podAntiAffinity", term("db"))], [wanting("podAffinity", term("cache"))])
    assert InterPodAffinity().prepare(a_pod(), Snapshot.of(nodes)) is None
    assert InterPodAffinity(0).prepare(CACHE, Snapshot.of(nodes)) is None


def test_the_wishes_of_both_sides_add_up_for_each_pod() -> None:
    def wishing(name: str, rule: str, weight: int, app: str) -> PodInfo:
        wish = {"weight": weight, "podAffinityTerm": term(app, HOST)}
        return a_pod(name, labels={"app": name}, affinity=preferred(rule, wish))

    pod = wishing("db", "podAffinity", 3, "cache")
    nodes = zones(
        [CACHE, a_pod("second", labels={"app": "cache"})],
        [wishing("foe", "podAntiAffinity", 4, "db")],
        [wanting("podAffinity", term("db"))],
    )
    for plugin in (InterPodAffinity(), InterPodAffinity(heeds_existing=False)):
        assert points(plugin, pod, *nodes) == [100, 0, 50, 40]
    assert points(InterPodAffinity(), pod, *zones()) is None


def test_a_pod_whose_selector_cannot_be_parsed_goes_nowhere() -> None:
    broken = term("web", labelSelector={"matchExpressions": [{"key": "a", "operator": "In"}]})
    with pytest.raises(PodRejected, match=r"^parsing pod: "):
        verdicts(wanting("podAntiAffinity", broken), a_node())
