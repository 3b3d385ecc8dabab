"""Whom a change of the cluster wakes."""

from dataclasses import replace
from typing import Any

import pytest

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    Change,
    ClaimChange,
    NodeChange,
    PodChange,
)
from podling.controlplane.scheduler.queueing_hints import QueueingHints
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, terminating

FITS = frozenset({"NodeResourcesFit"})
CACHE = {"labelSelector": {"matchLabels": {"app": "cache"}}, "topologyKey": "zone"}
NEAR_CACHE = {
    "affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [CACHE]}}
}
CLAIMS: dict[str, Any] = {
    "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
}
TAINT = {"key": "k", "value": "v", "effect": "NoSchedule"}


def full(cpu: str) -> NodeInfo:
    return a_node(running=[a_pod("a", requests={"cpu": "3"})], cpu=cpu)


@pytest.mark.parametrize(
    ("pod", "rejected_by", "change", "woken"),
    [
        ({"requests": {"cpu": "1"}}, FITS, NodeChange(full("4")), True),
        ({"requests": {"cpu": "2"}}, FITS, NodeChange(full("4")), False),
        # It could preempt there.
        ({"requests": {"cpu": "2"}, "priority": 1}, FITS, NodeChange(full("4")), True),
        ({}, FITS, PodChange(a_pod("cache", labels={"app": "cache"})), False),
        # The node with room is not the one that was rejected for its room.
        ({}, FITS | {"TaintToleration"}, NodeChange(a_node(taints=[TAINT])), False),
        ({}, frozenset({"NodeUnschedulable"}), NodeChange(a_node()), True),
        ({}, frozenset({"NodeUnschedulable"}), NodeChange(a_node(unschedulable=True)), False),
        (
            NEAR_CACHE,
            frozenset({"InterPodAffinity"}),
            PodChange(a_pod("cache", labels={"app": "cache"})),
            True,
        ),
        (NEAR_CACHE, frozenset({"InterPodAffinity"}), PodChange(a_pod("other")), False),
        (
            CLAIMS,
            frozenset({"VolumeBinding"}),
            ClaimChange("default/data"),
            True,
        ),
        ({}, frozenset({"VolumeBinding"}), ClaimChange("default/data"), False),
        # The claim is for one pod at a time, and that has gone, from a node that stays full.
        (CLAIMS, FITS | {"VolumeRestrictions"}, PodChange(a_pod("other", **CLAIMS)), True),
        (CLAIMS, FITS | {"VolumeRestrictions"}, PodChange(a_pod("other")), False),
        # There was no node at all.
        ({}, frozenset(), NodeChange(a_node()), True),
    ],
)
def test_only_pods_that_may_profit_are_woken(
    pod: dict[str, Any], rejected_by: frozenset[str], change: Change, woken: bool
) -> None:
    hints = QueueingHints()
    hints.record(a_pod(**pod), a_profile(), rejected_by)
    assert hints.woken_by(change) == (["default/p"] if woken else [])
    hints.forget("default/p")
    assert hints.woken_by(change) == []


VICTIM = terminating("victim", requests={"cpu": "3"})


@pytest.mark.parametrize(
    ("node", "woken"),
    [
        (a_node("n1", [VICTIM]), False),
        (a_node("n1", [VICTIM], taints=[TAINT]), True),
        # Its victims are gone, but another pod has taken the room.
        (full("4"), True),
        (a_node("n2", [a_pod("a", requests={"cpu": "3"})]), False),
    ],
)
def test_a_preemptor_is_woken_when_waiting_is_of_no_use(node: NodeInfo, woken: bool) -> None:
    hints = QueueingHints()
    pod = replace(a_pod(requests={"cpu": "2"}, priority=1), nominated_node="n1")
    hints.record(pod, a_profile(), FITS)
    assert bool(hints.woken_by(NodeChange(node))) == woken
