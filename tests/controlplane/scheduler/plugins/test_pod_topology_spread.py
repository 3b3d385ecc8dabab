from dataclasses import replace
from typing import Any

import pytest

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.pod_topology_spread import (
    MISSING_LABEL,
    SPREAD,
    PodTopologySpread,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Cluster, Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, points, verdicts
from tests.manifests import an_owner
from tests.twin.objects import HOST, ZONE, taint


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


OWNER = an_owner("ReplicaSet")


def crowded(name, count, labels=None, **more):
    pods = [a_pod(f"{name}-{n}", labels={"app": "x"}, owner=OWNER) for n in range(count)]
    return a_node(name, pods, labels=labels, **more)


def preferring(*keys, **more):
    rules = [spread(topologyKey=key, whenUnsatisfiable="ScheduleAnyway", **more) for key in keys]
    return a_pod(topologySpreadConstraints=[each["topologySpreadConstraints"][0] for each in rules])


@pytest.mark.parametrize(
    ("key", "skew", "counts", "scores"),
    [
        (HOST, 1, (2, 1, 0, 3), [20, 60, 100, 0]),
        (HOST, 2, (2, 1, 0, 3), [33, 66, 100, 16]),
        (HOST, 3, (4, 3, 2, 1), [44, 66, 77, 100]),
        (HOST, 1, (4, 2, 1, 3), [33, 83, 100]),
        ("zone", 1, (4, 2, 1, 3), [75, 75, 100]),
    ],
)
def test_the_scores_are_those_of_upstream(key, skew, counts, scores):
    """With three scores, the fourth node is not feasible."""
    nodes = [crowded(str(n), count, {"zone": str(n // 2)}) for n, count in enumerate(counts)]
    plugin = PodTopologySpread()
    state = plugin.prepare(preferring(key, maxSkew=skew), Snapshot.of(nodes))
    assert list(map(int, plugin.score(state, nodes[: len(scores)]))) == scores


def test_a_node_that_lacks_one_of_the_keys_scores_nothing_and_its_pods_do_not_count():
    full = crowded("a", 4, {"zone": "", "rack": "1"})
    partial = crowded("b", 9, {"zone": "b"})
    free = crowded("c", 1, {"zone": "b", "rack": "2"})
    pod = preferring("zone", "rack")
    # The costs are 2 * pods * ln(4): 11 and 3.
    assert points(PodTopologySpread(), pod, full, partial, free) == pytest.approx(
        [300 / 11, 0, 100]
    )
    assert points(PodTopologySpread(), pod, full, partial) == [100, 0]
    assert points(PodTopologySpread(), pod, partial) is None
    assert points(PodTopologySpread(), preferring("zone", "absent"), full, free) is None


def test_by_default_a_node_without_a_zone_pays_only_for_its_own_pods():
    nodes = crowded("a", 2, {ZONE: "a"}), crowded("b", 1)
    # The costs are 2 * 2 * ln(4) + 2 + 4 and ln(4) + 2.
    assert points(PodTopologySpread(), a_pod(owner=OWNER), *nodes) == [100 * 3 / 12, 100]


def test_the_skew_is_measured_from_the_emptiest_domain_and_counts_the_pod_if_it_matches():
    nodes = [crowded(str(n), n, {"zone": zone}) for n, zone in ((1, ""), (2, "b"), (3, "c"))]

    def open_to(**fields):
        return [not each for each in verdicts(PodTopologySpread(), a_pod(**fields), *nodes)]

    assert open_to(**spread()) == open_to(**spread(minDomains=3)) == [True, False, False]
    assert open_to(**spread() | {"labels": {}}) == [True, True, False]
    assert open_to(**spread(minDomains=4)) == [False] * 3
    assert open_to(**spread(), nodeSelector={"zone": "none"}) == [True] * 3


def test_a_preferred_constraint_asks_for_no_label_where_a_required_one_counts():
    fields = spread()
    fields["topologySpreadConstraints"].append(
        {"topologyKey": "rack", "whenUnsatisfiable": "ScheduleAnyway"}
    )
    nodes = crowded("a", 1, {"zone": "a"}), crowded("b", 0, {"zone": "b"})
    assert verdict(a_pod(**fields), *nodes) == [SPREAD]
    assert points(PodTopologySpread(), a_pod(**spread()), *nodes) is None


@pytest.mark.parametrize(("tolerated", "reasons"), [(0, []), (1, []), (2, [SPREAD])])
def test_a_tainted_node_counts_only_if_all_its_taints_are_tolerated(tolerated, reasons):
    taints = [taint("NoSchedule"), taint("NoExecute")]
    pod = a_pod(**spread(nodeTaintsPolicy="Honor"), tolerations=taints[:tolerated])
    assert (
        verdict(pod, crowded("a", 1, {"zone": "a"}), crowded("b", 0, {"zone": "b"}, taints=taints))
        == reasons
    )


@pytest.mark.parametrize(
    ("pod", "labels", "spans"),
    [
        (a_pod(owner=OWNER), {}, False),
        (a_pod(owner=OWNER), {ZONE: "a"}, True),
        (preferring(HOST), {ZONE: "a"}, False),
        (a_pod(**spread(topologyKey=HOST)), {}, True),
    ],
)
def test_only_a_preference_for_hosts_judges_each_node_alone(pod, labels, spans):
    plugin = PodTopologySpread()
    snapshot = Snapshot.of([a_node(labels=labels)])
    assert plugin.spans_nodes(plugin.prepare(pod, snapshot)) is spans
    assert plugin.prepare(a_pod(), snapshot) is None


def test_a_replica_stops_counting_in_its_zone_when_its_deletion_begins():
    cluster = Cluster()
    for name in "ab":
        cluster.set_node(a_node(name, labels={ZONE: name}).facts)
    plugin = PodTopologySpread()
    for deleting in (False, True):
        cluster.set_pod(a_pod("old", owner=OWNER, nodeName="a", deleting=deleting))
        state = plugin.prepare(a_pod(owner=OWNER), cluster.snapshot())
        assert (plugin.score(state, cluster.snapshot().nodes) is None) == deleting


def test_the_pods_on_a_node_that_the_policies_leave_out_cost_nothing():
    nodes = (
        crowded("a", 5, {"zone": "a"}, taints=[taint("NoSchedule")]),
        crowded("b", 1, {"zone": "b"}),
    )
    assert points(PodTopologySpread(), preferring("zone", nodeTaintsPolicy="Honor"), *nodes) == [
        100,
        0,
    ]
