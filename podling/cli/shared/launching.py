"""The launcher that commands use, and what they tell the user when they start a cluster."""

import os
import shlex

import click

from podling.aiokit.system import ids
from podling.aiokit.web import http_proxies
from podling.cli.shared.progress import say
from podling.cluster import real_nodes
from podling.cluster.config import security_files
from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.state.cluster_file import Cluster
from podling.launcher.checks import machine_limits
from podling.launcher.local_cluster import LocalCluster


def local_cluster(layout: Layout) -> LocalCluster:
    return LocalCluster(layout, ids.system_rng(), say)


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
