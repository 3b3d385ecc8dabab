"""Whom a change of the cluster wakes."""

from dataclasses import replace
from typing import Any

import pytest

from podling.controlplane.scheduler.plugins.plugin import (
    Change,
    ClaimChange,
    DeviceChange,
    NodeChange,
    PodChange,
)
from podling.controlplane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from podling.controlplane.scheduler.pod_info import SpreadConstraint
from podling.controlplane.scheduler.queueing_hints import QueueingHints
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile
from tests.manifests import an_owner
from tests.twin.objects import HOST, beside, required

CACHE = {"labelSelector": {"matchLabels": {"app": "cache"}}, "topologyKey": "zone"}
NEAR_CACHE = {
    "affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [CACHE]}}
}
CLAIMS: dict[str, Any] = {
    "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
}
TAINT = {"key": "k", "value": "v", "effect": "NoSchedule"}


FIT, SPREAD, NEAR = "NodeResourcesFit", "PodTopologySpread", "InterPodAffinity"
LARGE = {"requests": {"cpu": "6"}}
APART = {"affinity": {"podAntiAffinity": NEAR_CACHE["affinity"]["podAffinity"]}}
EVEN = {"topologySpreadConstraints": [CACHE]}
A_CACHE, OTHER = a_pod("cache", labels={"app": "cache"}), a_pod("other")
PLAIN, TAINTED = a_node().facts, a_node(taints=[TAINT]).facts
ZONED = a_node(labels={"zone": "a"}).facts


@pytest.mark.parametrize(
    ("pod", "rejected_by", "change", "woken"),
    [
        (LARGE, FIT, NodeChange(PLAIN, a_node(cpu="8").facts), True),
        (LARGE, FIT, NodeChange(None, PLAIN), False),
        (LARGE, FIT, NodeChange(PLAIN, None), False),
        (LARGE, FIT, PodChange(OTHER, None), True),
        (LARGE, FIT, PodChange(None, OTHER), False),
        (LARGE, FIT, PodChange(a_pod("other", requests={"cpu": "1"}), OTHER), True),
        (LARGE, f"{FIT} TaintToleration", NodeChange(TAINTED, PLAIN), True),
        ({}, "TaintToleration", NodeChange(PLAIN, ZONED), False),
        ({}, "NodeUnschedulable", NodeChange(None, TAINTED), True),
        ({}, "NodeUnschedulable", NodeChange(None, a_node(unschedulable=True).facts), False),
        ({"host_port": 1}, "NodePorts", PodChange(a_pod("other", host_port=1), None), True),
        ({"host_port": 1}, "NodePorts", PodChange(OTHER, None), False),
        (NEAR_CACHE, NEAR, PodChange(None, A_CACHE), True),
        (NEAR_CACHE, NEAR, PodChange(None, OTHER), False),
        (NEAR_CACHE, NEAR, NodeChange(PLAIN, ZONED), True),
        (NEAR_CACHE, NEAR, NodeChange(PLAIN, TAINTED), True),
        ({}, "TaintToleration", NodeChange(PLAIN, TAINTED), False),
        (APART, NEAR, PodChange(A_CACHE, None), True),
        (APART, NEAR, PodChange(None, A_CACHE), False),
        (EVEN, SPREAD, PodChange(replace(A_CACHE, deleting=True), None), True),
        (EVEN, SPREAD, NodeChange(ZONED, None), True),
        (EVEN, SPREAD, NodeChange(None, PLAIN), False),
        (CLAIMS, "VolumeBinding", ClaimChange("default/data"), True),
        ({}, "VolumeBinding", ClaimChange("default/data"), False),
        (CLAIMS, "VolumeRestrictions", PodChange(a_pod("other", **CLAIMS), None), True),
        (CLAIMS, "VolumeRestrictions", PodChange(OTHER, None), False),
        (CLAIMS, "VolumeZone", NodeChange(PLAIN, ZONED), True),
        (CLAIMS, "VolumeZone", NodeChange(PLAIN, a_node(cpu="8").facts), False),
        ({"nodeSelector": {"zone": "a"}}, "NodeAffinity", NodeChange(PLAIN, ZONED), True),
        ({"nodeSelector": {"zone": "b"}}, "NodeAffinity", NodeChange(PLAIN, ZONED), False),
        # There was no node at all.
        ({}, "", NodeChange(None, PLAIN), True),
    ],
)
def test_a_pod_is_woken_by_a_plugin_that_rejected_it(
    pod: dict[str, Any], rejected_by: str, change: Change, woken: bool
) -> None:
    hints = QueueingHints()
    hints.record(a_pod(**pod), a_profile(), frozenset(rejected_by.split()))
    assert hints.woken_by(change) == (["default/p"] if woken else [])
    hints.forget("default/p")
    assert hints.woken_by(change) == []


def test_its_own_change_wakes_a_pod_only_if_it_may_help() -> None:
    hints = QueueingHints()
    hints.record(a_pod(), a_profile(), frozenset({"TaintToleration"}))
    assert not hints.update(a_pod(image="other"))
    assert hints.update(a_pod(tolerations=[TAINT]))


USES_GPU = {
    "resourceClaims": [{"name": name, "resourceClaimName": name} for name in ("gpu", "nic")]
}
WAITING = {
    **CLAIMS,
    **USES_GPU,
    **NEAR_CACHE,
    "host_port": 1,
    "requests": {"cpu": "1"},
    "topologySpreadConstraints": [CACHE | {"nodeTaintsPolicy": "Honor"}],
}
BY_LABELS = f"VolumeBinding VolumeZone DynamicResources {NEAR} {SPREAD}"
BY_VOLUMES = "VolumeBinding VolumeZone NodeVolumeLimits"


@pytest.mark.parametrize(
    ("change", "plugins"),
    [
        (
            NodeChange(None, ZONED),
            f"{BY_LABELS} {FIT} NodePorts NodeVolumeLimits VolumeRestrictions "
            "NodeAffinity NodeUnschedulable TaintToleration",
        ),
        (NodeChange(PLAIN, ZONED), BY_LABELS),
        (NodeChange(PLAIN, None), ""),
        (NodeChange(PLAIN, a_node(pods="111").facts), FIT),
        (NodeChange(PLAIN, a_node(memory="9Gi").facts), ""),
        (ClaimChange(""), BY_VOLUMES),
        (ClaimChange("default/data"), BY_VOLUMES),
        (DeviceChange(""), "DynamicResources"),
        (DeviceChange("default/gpu"), "DynamicResources"),
        (DeviceChange("default/other"), ""),
        (PodChange(OTHER, None), FIT),
        (PodChange(OTHER, a_pod("other", tolerations=[TAINT])), ""),
        (PodChange(OTHER, a_pod("other", labels={"new": "x"})), ""),
        (PodChange(A_CACHE, a_pod("cache", labels={"app": "cache", "new": "x"})), ""),
        (PodChange(a_pod(), a_pod(labels={"new": "x"})), f"{NEAR} DynamicResources"),
        (
            PodChange(a_pod(), a_pod(tolerations=[TAINT])),
            f"{SPREAD} DynamicResources NodeUnschedulable TaintToleration",
        ),
    ],
)
def test_which_plugins_care_about_a_change(change: Change, plugins: str) -> None:
    profile, pod = a_profile(), a_pod(**WAITING)
    names = [each.plugin.name for each in profile.plugins if each.plugin.can_filter]
    assert {name for name in names if profile.may_help(pod, [name], change)} == {*plugins.split()}


def ports(*numbers):
    return {"ports": [{"hostPort": number} for number in numbers]}


def changed(before, after, name="other"):
    return PodChange(a_pod(name, **before), a_pod(name, **after))


def leaves(**fields):
    return PodChange(a_pod("other", **fields), None)


TWO_TERMS = [CACHE, beside(HOST, {"tier": "1"})]
NEAR_BOTH = {"affinity": required("podAffinity", TWO_TERMS)}
FROM_BOTH = {"affinity": required("podAntiAffinity", TWO_TERMS)}
CACHING = {"labels": {"app": "cache"}}
TIERED = {"labels": {"app": "cache", "tier": "1"}}
TOLERANT = {"tolerations": [TAINT]}
DISK = {"volumes": [{"name": "v", "iscsi": {"iqn": "x"}}]}
TWICE_EVEN = {"topologySpreadConstraints": [CACHE, TWO_TERMS[1] | {"nodeTaintsPolicy": "Honor"}]}
LOOSELY = {"topologySpreadConstraints": [CACHE | {"whenUnsatisfiable": "ScheduleAnyway"}]}
CORDONED = a_node(unschedulable=True).facts
HINTS = {
    NEAR: [
        (NEAR_BOTH, PodChange(None, A_CACHE), False),
        (NEAR_BOTH, changed(CACHING, TIERED), True),
        (NEAR_BOTH, leaves(**TIERED), False),
        (FROM_BOTH, changed(CACHING, {}), True),
        (FROM_BOTH, changed(TIERED, CACHING), False),
        (FROM_BOTH, leaves(), False),
        (FROM_BOTH, NodeChange(ZONED, PLAIN), True),
        (CACHING, leaves(**FROM_BOTH), True),
        ({}, leaves(**FROM_BOTH), False),
    ],
    SPREAD: [
        (TWICE_EVEN, PodChange(None, A_CACHE), True),
        (TWICE_EVEN, changed({}, TOLERANT, "p"), True),
        (EVEN, changed({}, TOLERANT, "p"), False),
        (EVEN, changed(CACHING, {}, "p"), True),
        (EVEN, leaves(**CACHING, namespace="other"), False),
        (EVEN, NodeChange(ZONED, replace(ZONED, taints=(TAINT,))), True),
        (EVEN, NodeChange(PLAIN, TAINTED), False),
        (EVEN, NodeChange(ZONED, a_node(labels={"zone": "b"}).facts), True),
        (LOOSELY, leaves(**CACHING), False),
    ],
    FIT: [
        (LARGE, changed({}, LARGE), False),
        (LARGE, changed({"requests": {"memory": "1"}}, {}), False),
        (LARGE, NodeChange(PLAIN, a_node(cpu="5").facts), False),
        (LARGE, NodeChange(CORDONED, PLAIN), True),
        (LARGE, NodeChange(PLAIN, CORDONED), False),
        (LARGE, NodeChange(CORDONED, replace(ZONED, unschedulable=True)), False),
    ],
    "NodePorts": [
        (ports(1, 2), leaves(**ports(2, 3)), True),
        (ports(1), leaves(**ports(2)), False),
    ],
    "NodeVolumeLimits": [
        (CLAIMS, leaves(**CLAIMS), True),
        (CLAIMS, NodeChange(TAINTED, PLAIN), False),
    ],
    "VolumeRestrictions": [(DISK, leaves(**DISK), True), (DISK, leaves(**CLAIMS), False)],
    "NodeUnschedulable": [
        ({}, NodeChange(CORDONED, PLAIN), True),
        ({}, NodeChange(TAINTED, PLAIN), False),
    ],
}


@pytest.mark.parametrize("plugin", HINTS)
def test_a_plugin_tells_the_changes_that_help_from_similar_ones(plugin):
    for row, (fields, change, woken) in enumerate(HINTS[plugin]):
        assert a_profile().may_help(a_pod(**fields), [plugin], change) == woken, row


def test_a_default_constraint_heeds_the_replicas_of_the_same_owner():
    plugin = PodTopologySpread([SpreadConstraint("zone", 1, required=True, selector=None)])
    pod = a_pod(owner=an_owner("ReplicaSet"))
    assert plugin.woken_by(pod, leaves(owner=an_owner("ReplicaSet")))
    assert not plugin.woken_by(pod, leaves(owner=an_owner("ReplicaSet", "other")))


def test_only_the_last_rejection_and_the_last_state_of_a_pod_count():
    hints = QueueingHints()
    assert hints.update(a_pod())
    for name in "pq":
        hints.record(a_pod(name, **NEAR_CACHE), a_profile(), frozenset({NEAR}))
    hints.record(a_pod(**NEAR_CACHE), a_profile(), frozenset({"TaintToleration"}))
    hints.record(a_pod("without-nodes"), a_profile(), frozenset())
    assert hints.woken_by(PodChange(None, A_CACHE)) == ["default/q"]
    assert [hints.update(a_pod(**TOLERANT)) for _ in range(2)] == [True, False]
