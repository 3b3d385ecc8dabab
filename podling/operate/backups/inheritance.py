"""The settings that a restored cluster inherits from its backup unless they are given again. No
I/O.
"""

import dataclasses
from collections.abc import Set
from typing import Any

from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import published_ports
from podling.cluster.config.settings import STORED
from podling.cluster.errors import LauncherError
from podling.cluster.state.cluster_file import Cluster

RESTORED = frozenset({"kubernetes_version", "feature_gates", "strict"})
"""These are always restored, and `up` then changes them as in any stored cluster."""


def shape(spec: ClusterSpec, former: Cluster, given: Set[str]) -> ClusterSpec:
    """Return `spec` with the backup's sizes and timings, except for the `given` options.

    Sizes are inherited only between single-machine clusters, and timings only if they were not the
    default. Raises LauncherError if the backup cannot have the given version of Kubernetes.
    """
    wanted = dataclasses.replace(former, **{key: getattr(spec, key) for key in RESTORED & given})
    reconfiguration.check_version(wanted, former, "backup")
    if spec.strict and former.nodes and not former.has_private_network:
        raise LauncherError("--strict needs a private network, but the backup has the loopback one")
    inherited: dict[str, Any] = {}
    if not spec.advertise and not former.machine:
        nodes = sum(not node.autoscaled for node in former.nodes)
        inherited |= {"replicas": len(former.replicas), "nodes": nodes}
        is_resized = given & {"nodes", "max_nodes"}
        if nodes and not is_resized and not former.nodes[0].name.startswith("node-"):
            inherited["node_names"] = ",".join(node.name for node in former.nodes)
    if former.timings != ("machines" if former.machine else "local"):
        inherited["timings"] = former.timings
    return dataclasses.replace(spec, **{key: inherited[key] for key in inherited.keys() - given})


def machine_name(own: str, former: Cluster, nodes_with_data: Set[str]) -> str:
    """Return the name under which a machine, called `own` by default, keeps its local volumes."""
    names = {node.removeprefix("node-") for node in nodes_with_data}
    if not former.machine or not names or own in names:
        return own
    return former.machine.name if former.machine.name in names else min(names)


def settings(cluster: Cluster, former: Cluster, given: Set[str]) -> Cluster:
    """Return `cluster` with the backup's value for each setting that is at its default and not
    `given`.

    Raises LauncherError if the result does not fit the objects in the backup.
    """
    own = (given - RESTORED) | ({"max_nodes"} if cluster.machine else set())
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
    if cluster.service_account_algorithm != former.service_account_algorithm:
        raise LauncherError(
            f"the backup's key signs tokens with {former.service_account_algorithm}, and another "
            "one would invalidate them: leave out --service-account-algorithm, or add --new-keys"
        )
    for entry in published_ports.parse(cluster.publish):
        if not entry.fits([node.name for node in cluster.nodes]):
            raise LauncherError(
                f"the backup publishes {entry}, but the new cluster lacks the node for that: "
                "give other ports with --publish, or none with --publish ''"
            )
    return cluster
