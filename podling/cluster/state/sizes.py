"""The size of a cluster on one machine, and the record of a change of it that is not finished."""

import dataclasses
import json
from dataclasses import dataclass

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.state.cluster_file import REPLICA_NAMES, Cluster, NodeEntry

SETTINGS = "replicas", "nodes"
"""The settings of `podling up` that give the size."""


@dataclass(frozen=True, slots=True)
class Size:
    replicas: int
    nodes: int
    """The nodes that the autoscaler has added do not count."""

    @classmethod
    def of(cls, cluster: Cluster) -> Size:
        return cls(len(cluster.replicas), len(_own_nodes(cluster)))

    def __str__(self) -> str:
        replicas, nodes = ("" if count == 1 else "s" for count in (self.replicas, self.nodes))
        return f"{self.replicas} replica{replicas} and {self.nodes} node{nodes}"


def why_fixed(cluster: Cluster) -> str:
    """Return what to do instead if `up` cannot change the cluster's size, or else ""."""
    if cluster.in_memory:
        return "an in-memory cluster gets its size only when it is made, so make another one"
    if cluster.machine is not None:
        return "this cluster grows with `podling join`, and shrinks with `podling machine remove`"
    return ""


def leaving_nodes(cluster: Cluster, size: Size) -> list[str]:
    """Return the names of the nodes that go if the cluster takes this size: the newest ones."""
    return [node.name for node in _own_nodes(cluster)[size.nodes :]]


def _own_nodes(cluster: Cluster) -> list[NodeEntry]:
    return [node for node in cluster.nodes if not node.autoscaled]


def without_leaving_replica(layout: Layout, cluster: Cluster) -> Cluster:
    """Leave out the replica that an unfinished change may have removed from Raft already."""
    size = unfinished(layout)
    if size is None or size.replicas >= len(cluster.replicas):
        return cluster
    return dataclasses.replace(cluster, replicas=cluster.replicas[:-1])


def unfinished(layout: Layout) -> Size | None:
    """Return the size that a change has yet to reach. Raises LauncherError."""
    try:
        size = Size(**json.loads(layout.resize.read_bytes()))
        if size.replicas - 1 not in range(len(REPLICA_NAMES)) or size.nodes not in range(255):
            raise ValueError("a number is out of range")
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError) as error:
        raise LauncherError(
            f"cannot read {layout.resize} ({error}): remove it, and repeat the `podling up` that "
            "was changing the cluster's size"
        ) from None
    return size


def begin(layout: Layout, size: Size) -> None:
    write_private(layout.resize, json.dumps(dataclasses.asdict(size)) + "\n", durable=True)


def end(layout: Layout) -> None:
    layout.resize.unlink(missing_ok=True)
