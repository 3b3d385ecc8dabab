"""Keeps a summary of every node and its pods, and knows which of them have changed. Pure."""

import re
from collections import Counter
from typing import Any, Final, NamedTuple

from podling.cluster.state.cluster_file import HOLLOW_LABEL
from podling.diagnosis import pod_summary
from podling.kube.objects import conditions, meta, quantity
from podling.kube.objects.meta import Object

Json = dict[str, Any]

UNSCHEDULED: Final = ""
"""Stands for the node of the pods that have none."""
PODS_MAX: Final = 120
"""The most pods on one card. Those that need attention come first."""
URGENCY: Final = ("bad", "warning", "busy", "good", "idle")


class Node(NamedTuple):
    tone: str
    label: str
    hollow: bool
    cpu: float
    memory: float


class NodeBoard:
    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.tones: Counter[str] = Counter()
        """The number of pods of each tone."""
        self.version = 0
        self._versions: dict[str, int] = {}
        self._pods: dict[str, dict[str, pod_summary.Summary]] = {}
        """The summary of each pod, by its node and its key."""
        self._places: dict[str, str] = {}
        self._order: list[str] | None = None

    def set_node(self, name: str, node: Object | None) -> None:
        before, after = self.nodes.get(name), None if node is None else _node(node)
        if before == after:
            return
        if before is None or after is None:
            self._order = None
        if after is None:
            del self.nodes[name]
        else:
            self.nodes[name] = after
        self._touch(name)

    def set_pod(self, key: str, pod: Object | None, now: float | None = None) -> None:
        summary = None
        if pod is not None and not pod_summary.is_control_plane(pod):
            summary = pod_summary.summary(pod, now=now)
        if (old := self._places.pop(key, None)) is not None:
            self.tones[self._pods[old].pop(key).tone] -= 1
            if not self._pods[old]:
                del self._pods[old]
            self._touch(old)
        if pod is not None and summary is not None:
            place = self._places[key] = (pod.get("spec") or {}).get("nodeName") or UNSCHEDULED
            self._pods.setdefault(place, {})[key] = summary
            self.tones[summary.tone] += 1
            self._touch(place)

    def order(self) -> list[str]:
        """Return the names, real nodes first. It is the same list until one comes or goes."""
        if self._order is None:
            self._order = sorted(
                self.nodes, key=lambda n: (self.nodes[n].hollow, _natural_sort_key(n))
            )
        return self._order

    def changed(self, since: int) -> set[str]:
        return {name for name, version in self._versions.items() if version > since}

    def count(self, name: str) -> int:
        return len(self._pods.get(name, ()))

    def tile(self, name: str) -> tuple[str, int]:
        """Return the most urgent tone of a node and its pods, and their number."""
        tones = (summary.tone for summary in self._pods.get(name, {}).values())
        return min((self.nodes[name].tone, *tones), key=URGENCY.index), self.count(name)

    def card(self, name: str) -> Json:
        pods = self._pods.get(name, {})
        urgent = sorted(pods, key=lambda key: (URGENCY.index(pods[key].tone), key))[:PODS_MAX]
        node = self.nodes.get(name)
        return {
            "name": name,
            "node": node._asdict() if node else None,
            "count": len(pods),
            "pods": [(*meta.split_key(key), *pods[key]) for key in sorted(urgent)],
        }

    def _touch(self, name: str) -> None:
        self.version += 1
        self._versions[name] = self.version
        if name and name not in self.nodes and name not in self._pods:
            del self._versions[name]


def _node(node: Object) -> Node:
    ready = conditions.status_of(node, "Ready")
    tone, label = ("good", "Ready") if ready == "True" else ("bad", "Not ready")
    if ready == "True" and (node.get("spec") or {}).get("unschedulable"):
        tone, label = "warning", "Cordoned"
    room = (node.get("status") or {}).get("allocatable") or {}
    cpu, memory = (float(quantity.parse(room.get(each, 0))) for each in ("cpu", "memory"))
    return Node(tone, label, HOLLOW_LABEL in meta.labels(node), cpu, memory)


def _natural_sort_key(name: str) -> str:
    """Sorts `node-2` before `node-10`."""
    return re.sub(r"\d+", lambda digits: digits[0].zfill(10), name)
