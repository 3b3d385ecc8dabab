"""Checks `podling up --require-isolation`, without creating or changing anything."""

import os

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config.settings import SINGLE_ID, SUBORDINATE_IDS
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network.cluster_network import AUTO, LOOPBACK
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.launcher.checks import machine_limits, setup_commands
from podling.node.isolation_levels import PROCESS, SANDBOXED
from podling.node.runtime.shim.isolation import capabilities


def check(level: str, layout: Layout, spec: ClusterSpec) -> None:
    """Raise LauncherError if pods would get less than `level`. Call it before starting threads."""
    cluster = cluster_file.load(layout.cluster_file) if layout.cluster_file.exists() else None
    if level != PROCESS and (obstacle := _obstacle(level, layout, cluster, spec)):
        raise LauncherError(f"--require-isolation {level}: {obstacle}; see: podling doctor")


def _obstacle(level: str, layout: Layout, cluster: Cluster | None, spec: ClusterSpec) -> str:
    if (cluster or spec).in_memory:
        return "the pods of an in-memory cluster are simulated"
    trial = capabilities.probe()
    if trial.mount_namespace == "none":
        return f"this machine allows no namespaces ({trial.mount_namespace_reason})"
    running = cluster and machine_limits.of_nodes(layout, cluster)
    if running and running.namespaces == "none":
        return "the cluster was started without namespaces, so first run `podling down`"
    if level == SANDBOXED or trial.mount_namespace == "root":
        return ""
    if os.geteuid() == 0:
        return "root lacks the privilege to create namespaces here"
    needs = [*filter(None, (_missing_ids(layout, cluster, spec), _missing_network(cluster, spec)))]
    return f"without root, this needs {' and '.join(needs)}" if needs else ""


def _missing_ids(layout: Layout, cluster: Cluster | None, spec: ClusterSpec) -> str:
    if layout.user_ids.exists():
        return ""
    if problem := machine_limits.ids_problem():
        return f"subordinate IDs ({problem})"
    keeps_one = spec.user_ids != SUBORDINATE_IDS if cluster else spec.user_ids == SINGLE_ID
    return f"--user-ids {SUBORDINATE_IDS}" if keeps_one else ""


def _missing_network(cluster: Cluster | None, spec: ClusterSpec) -> str:
    is_private = cluster.has_private_network if cluster else spec.network not in (AUTO, LOOPBACK)
    if not is_private and (cluster or not spec.strict):
        return "a cluster that is created with --network CIDR"
    return "" if setup_commands.has_network_helper() else "pasta or slirp4netns"
