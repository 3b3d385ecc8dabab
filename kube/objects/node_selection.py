"""Which nodes a pod may be on: its node selector, its node affinity, and the taints it tolerates.

Scheduler, DaemonSets, eviction and the kubelet's admission all go by these. Pure; what no API
server should have accepted matches no node.
Source: the Kubernetes documents "Assigning Pods to Nodes" and "Taints and Tolerations".
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from podling.kube.objects import label_selectors
from podling.kube.objects.label_selectors import LabelSelector
from podling.kube.objects.meta import Object

NO_SCHEDULE: Final = "NoSchedule"
NO_EXECUTE: Final = "NoExecute"
TOPOLOGY_LABELS: Final = ("topology.kubernetes.io/zone", "topology.kubernetes.io/region")


class Toleration(NamedTuple):
    """Which taints a pod puts up with."""

    key: str
    exists: bool
    """Whether any value is tolerated."""
    value: str
    effect: str
    """Empty: all effects."""
    seconds: int | None = None
    """How long, for the effect NoExecute; None: for ever."""

    def tolerates(self, taint: Mapping[str, str]) -> bool:
        if self.effect and self.effect != taint.get("effect"):
            return False
        if self.key and self.key != taint.get("key"):
            return False
        return self.exists or self.value == (taint.get("value") or "")


def topology_labels(node_labels: Mapping[str, str]) -> dict[str, str]:
    """Those that a pod gets from its node."""
    return {key: node_labels[key] for key in TOPOLOGY_LABELS if key in node_labels}


def tolerations(spec: Mapping[str, Any]) -> tuple[Toleration, ...]:
    """Those of a pod's `spec`."""
    return tuple(
        Toleration(
            item.get("key") or "",
            item.get("operator") == "Exists",
            item.get("value") or "",
            item.get("effect") or "",
            item.get("tolerationSeconds"),
        )
        for item in spec.get("tolerations") or ()
    )


def tolerates(accepted: Iterable[Toleration], taint: Mapping[str, str]) -> bool:
    return any(toleration.tolerates(taint) for toleration in accepted)


def taints_of(node: Object, *effects: str) -> list[Object]:
    """The taints of a node that have one of these effects."""
    listed = (node.get("spec") or {}).get("taints") or ()
    return [taint for taint in listed if taint.get("effect") in effects]


class NodeTerm(NamedTuple):
    """One alternative of a node affinity: all its parts must match."""

    labels: LabelSelector
    fields: LabelSelector

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        return self.labels.matches(labels) and self.fields.matches({"metadata.name": name})


class NodeSelection(NamedTuple):
    """What a pod requires of its node."""

    selector: Mapping[str, str]
    terms: tuple[NodeTerm, ...] | None
    """Alternatives of which one must match; None if there is no such requirement."""

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        if any(labels.get(key) != value for key, value in self.selector.items()):
            return False
        return self.terms is None or any(term.matches(name, labels) for term in self.terms)


def node_selection(spec: Mapping[str, Any]) -> NodeSelection:
    """Of a pod's `spec`."""
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    terms = None if required is None else required.get("nodeSelectorTerms") or ()
    return NodeSelection(
        spec.get("nodeSelector") or {}, None if terms is None else tuple(map(node_term, terms))
    )


def node_term(term: Mapping[str, Any]) -> NodeTerm:
    """Read a NodeSelectorTerm."""
    expressions, fields = term.get("matchExpressions"), term.get("matchFields")
    if not expressions and not fields:
        # An empty alternative matches no node (core/v1 NodeSelectorTerm).
        return NodeTerm(label_selectors.NOTHING, label_selectors.NOTHING)
    return NodeTerm(
        label_selectors.readable({"matchExpressions": expressions or ()}),
        label_selectors.readable({"matchExpressions": fields or ()}),
    )
