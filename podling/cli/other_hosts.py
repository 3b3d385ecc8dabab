"""Decides what a command may do if its cluster runs on another host or in another container."""

import click

from podling.cli.progress import say
from podling.cluster.layout import Layout
from podling.launcher import other_hosts

EXEMPT = {"status", "doctor", "kubelet", "runtime"}
"""The first two say where the cluster runs in their own output, and the others use no cluster."""
OTHER_CLUSTER = ("kubeconfig", "from_kubeconfig")
"""The options with which a command does not use the cluster in its directory."""
READING = {"logs", "kubeconfig"}
"""These only read the cluster's files."""
CLIENTS = {
    "backup", "chaos api", "clock", "conformance", "image", "kubeconfig", "kubectl", "machine",
    "network", "preview", "rbac", "snapshot", "token", "ui",
}  # fmt: skip
"""These need no PID, and so work in a container that shares the cluster's network."""
COMPONENTS = {"server", "node"}
"""Another supervisor than `podling up` may give each of these a container of its own."""


def admit(context: click.Context) -> None:
    """Raise RunsElsewhere if the command cannot do its work from here."""
    layout: Layout = context.obj
    words = context.command_path.removeprefix(context.find_root().command_path).split()
    names = {" ".join(words[:1]), " ".join(words[:2])}
    if names & EXEMPT or any(map(context.params.get, OTHER_CLUSTER)):
        return
    if names & COMPONENTS and not other_hosts.is_left_running(layout):
        return
    found = other_hosts.find(layout)
    if found is None or (names & CLIENTS and shares_network(layout, found)):
        return
    if not names & READING:
        raise other_hosts.RunsElsewhere(str(found))
    say(f"the cluster runs {found.place}")


def shares_network(layout: Layout, found: other_hosts.Elsewhere) -> bool:
    """Return whether the cluster's API servers listen in this process's network namespace."""
    from podling.cluster.network import addresses
    from podling.cluster.state import cluster_file

    if (found.host and not found.host.is_this_kernel) or not layout.cluster_file.exists():
        return False
    cluster = cluster_file.load(layout.cluster_file)
    ends = [(cluster.api_address, cluster.api_port)]
    ends += [(each.address, each.api_port) for each in cluster.replicas]
    return any(at.startswith("127.") and not addresses.is_free(at, port) for at, port in ends)
