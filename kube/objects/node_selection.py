"""Decides which nodes a pod may run on, by node selector, node affinity and tolerations.

The scheduler, the DaemonSet controller, eviction and the kubelet's admission all use this. It is
pure. A malformed term, which the API server should have refused, matches no node.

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
POLICIES_NOT_ENFORCED: Final = "podling.io/network-policies-not-enforced"
"""The label of a node whose machine does not let it enforce NetworkPolicies."""


class Toleration(NamedTuple):
    """One of a pod's tolerations, which describes the taints that it tolerates."""

    key: str
    exists: bool
    """Whether any value is tolerated."""
    value: str
    effect: str
    """The tolerated effect; empty for all effects."""
    seconds: int | None = None
    """Seconds for which a NoExecute taint is tolerated; None means forever."""

    def tolerates(self, taint: Mapping[str, str]) -> bool:
        if self.effect and self.effect != taint.get("effect"):
            return False
        if self.key and self.key != taint.get("key"):
            return False
        return self.exists or self.value == (taint.get("value") or "")


def topology_labels(node_labels: Mapping[str, str]) -> dict[str, str]:
    """Return the zone and region labels that a pod inherits from its node."""
    return {key: node_labels[key] for key in TOPOLOGY_LABELS if key in node_labels}


def tolerations(spec: Mapping[str, Any]) -> tuple[Toleration, ...]:
    """Return the tolerations in a pod's `spec`."""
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
    """One NodeSelectorTerm of a node affinity. Both its label and field selectors must match."""

    labels: LabelSelector
    fields: LabelSelector

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        return self.labels.matches(labels) and self.fields.matches({"metadata.name": name})


class NodeSelection(NamedTuple):
    """A pod's hard requirements on its node: `nodeSelector` and required node affinity."""

    selector: Mapping[str, str]
    terms: tuple[NodeTerm, ...] | None
    """The node affinity terms, of which one must match; None if there is no required node
    affinity.
    """

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        if any(labels.get(key) != value for key, value in self.selector.items()):
            return False
        return self.terms is None or any(term.matches(name, labels) for term in self.terms)


def node_selection(spec: Mapping[str, Any]) -> NodeSelection:
    """Return the node selector and required node affinity of a pod's `spec`."""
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
