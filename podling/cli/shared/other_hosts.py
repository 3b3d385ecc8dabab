"""Decides what a command may do if its cluster runs on another host or in another container."""

import errno
import socket

import click

from podling.cli.shared.progress import say
from podling.cluster.layout import Layout
from podling.launcher import other_hosts

EXEMPT = {"status", "doctor", "clusters", "kubelet", "runtime"}
"""The first two say where the cluster runs in their own output, and the others call no cluster."""
OTHER_CLUSTER = ("kubeconfig", "kube_context", "from_kubeconfig", "inject")
"""The options with which a command does not use the cluster in its directory."""
FAULTS = "cut delay drill full-disk kill lag pause restart resume run slow-disk"
NEED_PIDS = {
    "up", "down", "join", "supervise", "upgrade", "server", "node",
    *(f"chaos {name}" for name in FAULTS.split()),
}  # fmt: skip
"""These signal the cluster's processes, or start some. `chaos heal`, `install` and `uninstall` do
so only at times, and check for themselves."""
NEED_LOCKS = {"backup", "encryption rotate", "image remove", "volume restore"}
"""If the cluster's locks cannot be seen, these would take files that are in use for idle ones."""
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
    if found is None:
        return
    only_plans = context.params.get("plan") and not context.params.get("certificates")
    if (names & NEED_PIDS and not only_plans) or (names & NEED_LOCKS and not found.shares_locks):
        raise other_hosts.RunsElsewhere(str(found))
    if "logs" in names or not shares_network(layout, found):
        say(f"the cluster runs {found.place}")


def shares_network(layout: Layout, found: other_hosts.Elsewhere) -> bool:
    """Return whether the cluster's API servers listen in this process's network namespace."""
    from podling.cluster.state import cluster_file

    if (found.host and not found.host.is_this_kernel) or not layout.cluster_file.exists():
        return False
    cluster = cluster_file.load(layout.cluster_file)
    ends = [(cluster.api_address, cluster.api_port)]
    ends += [(each.address, each.api_port) for each in cluster.replicas]
    return any(_is_in_use(*each) for each in ends)


def _is_in_use(address: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
