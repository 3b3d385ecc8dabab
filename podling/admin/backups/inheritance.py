"""What a restored cluster takes from the one that was saved: all that is not given anew. Pure."""

import dataclasses
from collections.abc import Set
from typing import Any

from podling.cluster.cluster_file import Cluster
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.settings import STORED


def shape(spec: ClusterSpec, former: Cluster, given: Set[str]) -> ClusterSpec:
    """`spec` with the former sizes and timings, but for the `given` options.

    Sizes are those of one machine, and so are the default timings.
    """
    inherited: dict[str, Any] = {}
    if not spec.advertise and not former.machine:
        nodes = sum(not node.autoscaled for node in former.nodes)
        inherited |= {"replicas": len(former.replicas), "nodes": nodes}
    if former.timings != ("machines" if former.machine else "local"):
        inherited["timings"] = former.timings
    return dataclasses.replace(spec, **{key: inherited[key] for key in inherited.keys() - given})


def settings(cluster: Cluster, former: Cluster, given: Set[str]) -> Cluster:
    """`cluster` with the former value of every setting that is at its default and was not `given`.

    Raises LauncherError if the result does not fit the objects of the backup.
    """
    own = given | ({"max_nodes"} if cluster.machine else set())
    inherited = {
        row.name: getattr(former, row.name)
        for row in STORED
        if row.name not in own and getattr(cluster, row.name) == row.default
    }
    cluster = dataclasses.replace(cluster, **inherited)
    if cluster.node_cidr_mask_size != former.node_cidr_mask_size:
        raise LauncherError(
            f"--max-pods {cluster.max_pods} takes pod ranges of /{cluster.node_cidr_mask_size}, "
            f"but the Nodes of the backup have /{former.node_cidr_mask_size}: leave it out"
        )
    return cluster
