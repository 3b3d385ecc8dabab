from dataclasses import replace
from typing import Any

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.pod_topology_spread import (
    MISSING_LABEL,
    SPREAD,
    PodTopologySpread,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from tests.controlplane.scheduler.objects import a_node, a_pod, points, verdicts
from tests.manifests import an_owner


def verdict(pod: PodInfo, node: NodeInfo, *others: NodeInfo) -> list[str]:
    return verdicts(PodTopologySpread(), pod, node, *others)[0]


def spread(**more: Any) -> dict[str, Any]:
    constraint = {
        "topologyKey": "zone",
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "x"}},
    }
    return {"labels": {"app": "x"}, "topologySpreadConstraints": [constraint | more]}


def test_a_fuller_zone_is_closed_until_the_others_follow() -> None:
    running = [a_pod("a", labels={"app": "x"})]
    full = a_node("n1", labels={"zone": "a"}, running=running)
    empty = a_node("n2", labels={"zone": "b"})
    nowhere = a_node("n3")
    pod = a_pod(**spread())
    assert verdict(pod, full, empty) == [SPREAD]
    assert verdict(pod, empty, full) == []
    assert verdict(pod, nowhere, full) == [MISSING_LABEL]
    assert verdict(a_pod(**spread(maxSkew=2)), full, empty) == []
    assert verdict(a_pod(**spread(whenUnsatisfiable="ScheduleAnyway")), full, empty) == []


def test_pods_of_other_namespaces_or_labels_do_not_count() -> None:
    elsewhere = replace(a_pod("a", labels={"app": "x"}), namespace="other")
    others = [elsewhere, a_pod("b", labels={"app": "y"})]
    full = a_node("n1", labels={"zone": "a"}, running=others)
    assert verdict(a_pod(**spread()), full, a_node("n2", labels={"zone": "b"})) == []


def test_zones_with_fewer_matching_pods_are_preferred() -> None:
    running = [a_pod("a", labels={"app": "x"})]
    nodes = (
        a_node("n1", running, labels={"zone": "a"}),
        a_node("n2", labels={"zone": "a"}),
        a_node("n3", labels={"zone": "b"}),
        a_node("n4"),
    )
    pod = a_pod(**spread(whenUnsatisfiable="ScheduleAnyway"))
    assert points(PodTopologySpread(), pod, *nodes) == [0, 0, 100, 0]


def test_a_pod_without_constraints_keeps_apart_from_those_of_its_owner() -> None:
    mine = [a_pod(str(number), owner=an_owner("ReplicaSet", "x")) for number in range(3)]
    zone = "topology.kubernetes.io/zone"
    nodes = (
        a_node("n1", mine[:2], labels={zone: "a"}),
        a_node("n2", mine[2:], labels={zone: "a"}),
        a_node("n3", [a_pod("other")], labels={zone: "a"}),
        a_node("n4", labels={zone: "b"}),
    )
    found = points(PodTopologySpread(), a_pod(owner=an_owner("ReplicaSet", "x")), *nodes)
    assert found is not None
    assert found == sorted(found)
    assert len(set(found)) == 4
    assert points(PodTopologySpread(), a_pod(), *nodes) is None
    assert points(PodTopologySpread(), a_pod(owner=an_owner("ReplicaSet", "y")), *nodes) is None


def test_a_pod_costs_the_logarithm_of_the_number_of_domains() -> None:
    host, zone, owner = (
        "kubernetes.io/hostname",
        "topology.kubernetes.io/zone",
        an_owner("ReplicaSet"),
    )
    mine = [a_pod(str(number), labels={"app": "x"}, owner=owner) for number in range(7)]
    nodes = [
        a_node("n1", mine[:6], labels={zone: "a"}),
        a_node("n2", mine[6:], labels={zone: "a"}),
        a_node("n3", labels={zone: "b"}),
    ]

    def scores(pod: PodInfo) -> list[int]:
        return list(map(int, points(PodTopologySpread(), pod, *nodes)))

    # The costs are pods * ln(domains + 2) + maxSkew - 1: here 11, 3 and 1.
    by_host = spread(topologyKey=host, maxSkew=2, whenUnsatisfiable="ScheduleAnyway")
    assert scores(a_pod(**by_host)) == [9, 81, 100]
    # With the default skews of 3 for hosts and 5 for zones, they are 25, 17 and 6.
    assert scores(a_pod(owner=owner)) == [24, 56, 100]
    assert scores(replace(a_pod(), service_labels={"app": "x"})) == [24, 56, 100]


def test_a_node_without_all_keys_is_in_no_domain() -> None:
    both = spread()
    both["topologySpreadConstraints"] += spread(topologyKey="rack")["topologySpreadConstraints"]
    full = a_node("n1", [a_pod("a", labels={"app": "x"})], labels={"zone": "a", "rack": "1"})
    assert verdict(a_pod(**both), full, a_node("n2", labels={"zone": "b"})) == []
