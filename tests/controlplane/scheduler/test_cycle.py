from typing import Any

import pytest

from podling.controlplane.scheduler.cycle import Cycle
from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins import (
    node_affinity as node_affinity_plugin,
)
from podling.controlplane.scheduler.plugins import (
    node_ports,
    node_resources_fit,
    node_unschedulable,
)
from podling.controlplane.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from podling.controlplane.scheduler.plugins.taint_toleration import TaintToleration
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes, VolumeBinding
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import EnabledPlugin, Profile
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, expression, node_affinity
from tests.twin import objects as a

DEDICATED = {"key": "dedicated", "value": "db", "effect": "NoSchedule"}


def filter_reasons(pod: PodInfo, node: NodeInfo, *others: NodeInfo) -> list[str]:
    """Of the first plug-in that has one."""
    rejection = Cycle(pod, Snapshot.of((node, *others)), a_profile()).filter(node)
    return [] if rejection is None else list(rejection.reasons)


def required(*terms: Any) -> dict[str, Any]:
    return {"affinity": node_affinity("required", {"nodeSelectorTerms": list(terms)})}


@pytest.mark.parametrize(
    ("pod", "node", "against"),
    [
        pytest.param({}, {}, [], id="an empty node takes a pod without wishes"),
        pytest.param(
            {}, {"unschedulable": True}, [node_unschedulable.UNSCHEDULABLE], id="cordoned"
        ),
        pytest.param(
            {"tolerations": [{"operator": "Exists"}]},
            {"unschedulable": True},
            [],
            id="a cordon is tolerated like the taint it stands for",
        ),
        pytest.param(
            {},
            {"taints": [DEDICATED]},
            ["node(s) had untolerated taint(s)"],
            id="tainted",
        ),
        pytest.param(
            {"tolerations": [{"key": "dedicated", "value": "db"}]},
            {"taints": [DEDICATED]},
            [],
            id="tolerated",
        ),
        pytest.param(
            {},
            {"taints": [DEDICATED | {"effect": "PreferNoSchedule"}]},
            [],
            id="a soft taint forbids nothing",
        ),
        pytest.param(
            {"nodeSelector": {"disk": "ssd"}},
            {},
            [node_affinity_plugin.AFFINITY],
            id="selector without label",
        ),
        pytest.param(
            {"nodeSelector": {"disk": "ssd"}}, {"labels": {"disk": "ssd"}}, [], id="selector"
        ),
        pytest.param(
            required({"matchExpressions": [expression("cores", "Gt", "3")]}),
            {"labels": {"cores": "4"}},
            [],
            id="affinity by comparison",
        ),
        pytest.param(
            required(
                {"matchExpressions": [expression("zone", "In", "a")]},
                {"matchExpressions": [expression("zone", "In", "b")]},
            ),
            {"labels": {"zone": "b"}},
            [],
            id="one alternative of an affinity is enough",
        ),
        pytest.param(
            required({"matchExpressions": [expression("zone", "NotIn", "a")]}),
            {"labels": {"zone": "a"}},
            [node_affinity_plugin.AFFINITY],
            id="affinity by exclusion",
        ),
        pytest.param(
            required({"matchFields": [expression("metadata.name", "In", "n2")]}),
            {},
            [node_affinity_plugin.AFFINITY],
            id="affinity by name",
        ),
        pytest.param(
            required({}),
            {},
            [node_affinity_plugin.AFFINITY],
            id="an empty alternative fits nowhere",
        ),
        pytest.param(
            {"requests": {"cpu": "5", "memory": "9Gi"}},
            {},
            ["Insufficient cpu", "Insufficient memory"],
            id="all resources that lack are named",
        ),
        pytest.param({"requests": {"cpu": "4"}}, {}, [], id="exactly all of the node"),
        pytest.param(
            {"requests": {"example.org/gpu": "1"}},
            {},
            ["Insufficient example.org/gpu"],
            id="a resource the node does not have",
        ),
        pytest.param({}, {"pods": "0"}, [node_resources_fit.TOO_MANY_PODS], id="no pods at all"),
    ],
)
def test_what_speaks_against_a_node(
    pod: dict[str, Any], node: dict[str, Any], against: list[str]
) -> None:
    assert sorted(filter_reasons(a_pod(**pod), a_node(**node))) == against


def test_what_runs_already_counts() -> None:
    node = a_node(running=[a_pod("a", requests={"cpu": "3"})])
    assert filter_reasons(a_pod(requests={"cpu": "1"}), node) == []
    assert filter_reasons(a_pod(requests={"cpu": "1001m"}), node) == ["Insufficient cpu"]


def test_the_number_of_pods_is_limited() -> None:
    assert filter_reasons(a_pod(), a_node(pods="2", running=[a_pod("a")])) == []
    assert filter_reasons(a_pod(), a_node(pods="1", running=[a_pod("a")])) == [
        node_resources_fit.TOO_MANY_PODS
    ]


def test_a_port_of_the_node_is_given_once() -> None:
    node = a_node(running=[a_pod("a", host_port=80)])
    assert filter_reasons(a_pod(host_port=80), node) == [node_ports.PORTS]
    assert filter_reasons(a_pod(host_port=81), node) == []


def test_the_toleration_of_a_daemon_set_passes_a_cordon() -> None:
    toleration = {
        "key": "node.kubernetes.io/unschedulable",
        "operator": "Exists",
        "effect": "NoSchedule",
    }
    assert filter_reasons(a_pod(tolerations=[toleration]), a_node(unschedulable=True)) == []


def test_scores_are_weighted_and_a_plugin_that_only_scores_rejects_nothing() -> None:
    plugins = (
        EnabledPlugin(VolumeBinding(lambda _: PodVolumes("no")), filters=False),
        EnabledPlugin(InterPodAffinity()),
        EnabledPlugin(TaintToleration(), 3, filters=False),
        EnabledPlugin(node_resources_fit.NodeResourcesFit(), 2),
    )
    nodes = [a_node("n1", taints=[DEDICATED]), a_node("n2", taints=[a.taint("PreferNoSchedule")])]
    cycle = Cycle(
        a_pod(requests={"cpu": "1", "memory": "2Gi"}), Snapshot.of(nodes), Profile(plugins)
    )
    assert (cycle.rejection, cycle.filter(nodes[0]), cycle.spans_nodes) == (None, None, False)
    assert cycle.score(nodes) == [3 * 100 + 2 * 75, 2 * 75]
    assert cycle.replacing(nodes[0]) is cycle


@pytest.mark.parametrize(
    ("own", "of_rival", "reason"),
    [
        ("podAffinity", None, "node(s) didn't match pod affinity rules"),
        ("podAntiAffinity", None, "node(s) didn't match pod anti-affinity rules"),
        (None, "podAntiAffinity", "node(s) didn't satisfy existing pods anti-affinity rules"),
    ],
)
def test_a_node_must_fit_with_and_without_its_nominated_pods(own, of_rival, reason) -> None:
    def relating(name, rule, other):
        affinity = rule and a.required(rule, [a.beside(labels={"app": other})])
        return a_pod(name, labels={"app": name}, affinity=affinity)

    node = a_node(running=[a_pod("bystander")])
    snapshot = Snapshot.of([node], {"n1": {"default/q": relating("q", of_rival, "p")}})
    cycle = Cycle(relating("p", own, "q"), snapshot, a_profile())
    assert cycle.filter_promised(node).reasons == (reason,)
