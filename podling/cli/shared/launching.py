"""The launcher that commands use, and what they tell the user when they start a cluster."""

import contextlib
import os
import shlex
from collections.abc import Iterator

import click

from podling.aiokit.system import ids
from podling.aiokit.web import http_proxies
from podling.cli.shared.progress import say
from podling.cluster import real_nodes
from podling.cluster.clients.api_client import ProbeError
from podling.cluster.config import security_files
from podling.cluster.errors import ClusterError
from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.private_files import LOCK_SECONDS
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.waiting import Deadline
from podling.launcher import outdated
from podling.launcher.checks import machine_limits
from podling.launcher.local_cluster import LocalCluster
from podling.operate import newly_enforced


def local_cluster(layout: Layout) -> LocalCluster:
    return LocalCluster(layout, ids.system_rng(), say)


@contextlib.contextmanager
def announcing_enforcement(layout: Layout) -> Iterator[None]:
    """Around the start of an upgraded cluster, say once which stored objects have begun to act."""
    try:
        yield
    except ClusterError:
        _announce_enforcement(layout)  # One of them may be what keeps the nodes from starting.
        raise
    if _announce_enforcement(layout):
        with local_cluster(layout).one_at_a_time(Deadline(LOCK_SECONDS, say)):
            told = newly_enforced.told(cluster_file.load(layout.cluster_file))
            cluster_file.save(told, layout.cluster_file)


def _announce_enforcement(layout: Layout) -> bool:
    if not layout.cluster_file.exists():
        return False
    cluster = cluster_file.load(layout.cluster_file)
    if newly_enforced.is_told(cluster) or not cluster.replicas or outdated.find(layout, cluster):
        return False
    try:
        for line in newly_enforced.describe(layout, cluster):
            say(line)
    except ProbeError, OSError:  # The next `up` tries again.
        return False
    return True


def announce(layout: Layout, cluster: Cluster, *, is_new: bool = True) -> None:
    """Print the limits of this machine, and how to reach the cluster."""
    abilities = machine_limits.of_nodes(layout, cluster)
    for line in machine_limits.describe(abilities) if is_new else machine_limits.remind(abilities):
        say(line)
    for warning in security_files.audit_warnings(cluster.audit_policy_file):
        say(f"warning: {warning}")
    if cluster.in_memory:
        say("the cluster is in memory: its pods are simulated, and `down` discards its objects")
    elif cluster.hollow_nodes and not real_nodes.are_possible():
        say(real_nodes.SIMULATED)
    click.echo(f"the cluster is up at {cluster.api_url}")
    path = shlex.quote(str(layout.kubeconfig))
    # That variable is a list, and cannot hold a path with a colon.
    click.echo(f"  kubectl --kubeconfig={path}" if ":" in path else f"  export KUBECONFIG={path}")
    click.echo("  podling kubectl get nodes")
    advise_on_proxy(cluster)


def advise_on_proxy(cluster: Cluster) -> None:
    """Say what to export, if this shell's proxy would get requests that are for the cluster."""
    changed = http_proxies.exempting(addresses.unproxied(cluster), os.environ)
    if "no_proxy" in changed:  # They prefer this one.
        say("so that curl and Python reach the cluster without your proxy, run:")
        for name, value in changed.items():
            say(f"  export {name}={shlex.quote(value)}")
