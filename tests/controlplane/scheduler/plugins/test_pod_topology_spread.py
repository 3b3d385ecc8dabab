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


def test_zones_the_pod_may_not_use_do_not_count_as_empty() -> None:
    running = [a_pod("a", labels={"app": "x"})]
    full = a_node("n1", labels={"zone": "a", "disk": "ssd"}, running=running)
    pod = a_pod(**spread(), nodeSelector={"disk": "ssd"})
    assert verdict(pod, full, a_node("n2", labels={"zone": "b"})) == []


def test_pods_of_other_namespaces_or_labels_do_not_count() -> None:
    elsewhere = replace(a_pod("a", labels={"app": "x"}), namespace="other")
    others = [elsewhere, a_pod("b", labels={"app": "y"})]
    full = a_node("n1", labels={"zone": "a"}, running=others)
    assert verdict(a_pod(**spread()), full, a_node("n2", labels={"zone": "b"})) == []


def test_too_few_zones_count_as_one_that_is_empty() -> None:
    full = a_node("n1", labels={"zone": "a"}, running=[a_pod("a", labels={"app": "x"})])
    assert verdict(a_pod(**spread(minDomains=2)), full) == [SPREAD]
    assert verdict(a_pod(**spread(minDomains=1)), full) == []


def test_policies_say_which_nodes_count() -> None:
    full = a_node("n1", labels={"zone": "a"}, running=[a_pod("a", labels={"app": "x"})])
    tainted = a_node("n2", labels={"zone": "b"}, taints=[{"key": "k", "effect": "NoSchedule"}])
    assert verdict(a_pod(**spread()), full, tainted) == [SPREAD]
    assert verdict(a_pod(**spread(nodeTaintsPolicy="Honor")), full, tainted) == []
    elsewhere: dict[str, Any] = {"nodeSelector": {"zone": "a"}}
    assert verdict(a_pod(**spread(), **elsewhere), full, a_node("n3", labels={"zone": "b"})) == []
    ignoring = spread(nodeAffinityPolicy="Ignore") | elsewhere
    assert verdict(a_pod(**ignoring), full, a_node("n3", labels={"zone": "b"})) == [SPREAD]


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


def test_an_empty_selector_counts_no_pods() -> None:
    node = a_node("n1", labels={"zone": "a"}, running=[a_pod("a"), a_pod("b")])
    assert verdict(a_pod(**spread(labelSelector={}, minDomains=2)), node) == []
