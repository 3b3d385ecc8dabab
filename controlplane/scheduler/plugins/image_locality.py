"""The ImageLocality plugin, which prefers nodes that already have a pod's images."""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import MAX_SCORE, Plugin
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot

MIB: Final = 1024 * 1024
SMALL: Final = 23 * MIB
"""Image size, in bytes, below which a node earns no points."""
LARGE: Final = 1000 * MIB
"""Size per image, in bytes, at which a node earns all points."""


class ImageLocality(Plugin[Sequence[tuple[str, float]]]):
    name = "ImageLocality"

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Sequence[tuple[str, float]] | None:
        """Return the share of nodes that has each image, by which its size is weighted.

        Otherwise, a node that alone has an image would attract all pods that use it.
        """
        having = snapshot.image_nodes
        if having.keys().isdisjoint(pod.images):
            return None
        return [(image, having.get(image, 0) / len(snapshot.nodes)) for image in pod.images]

    def score(self, state: Sequence[tuple[str, float]], nodes: Sequence[NodeInfo]) -> list[float]:
        largest = LARGE * len(state)
        points = []
        for node in nodes:
            there = sum(node.facts.images.get(image, 0) * share for image, share in state)
            counted = min(max(there, SMALL), largest)
            points.append(MAX_SCORE * (counted - SMALL) / (largest - SMALL))
        return points
