"""The program of the fork server: loads programs, and forks the cluster's processes from them."""

import contextlib
import logging
import os
import socket
import ssl
from collections.abc import Callable
from functools import partial
from pathlib import Path

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.monitoring import logs
from podling.aiokit.system import portable
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.errors import LauncherError
from podling.cluster.identity import credentials
from podling.cluster.identity.certificates import Authority, Subject
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import (
    SHIM_SUFFIX,
    STORE_SUFFIX,
    Cluster,
)
from podling.cluster.user_ids import user_namespace
from podling.launcher import hidden_files
from podling.launcher.forking import (
    fork_server,
    preloading,
    process_lock,
    running_code,
    warm_client,
    warm_server,
)
from podling.launcher.forking.fork_server import ForkServer
from podling.launcher.forking.warm_server import Descriptors
from podling.node.kubelet.volumes import node_mounts
from podling.node.runtime.shim import leftovers
from podling.node.runtime.shim.process_files import StateError
from podling.programs.fork_server import fresh_process, programs

log = logging.getLogger(__name__)

#: Imports the `podling` command, which is above this package.
LoadCommand = Callable[[], warm_server.Command]


class Processes:
    """Runs the process of a given name, in the process that was forked for it."""

    def __init__(self, layout: Layout, listener: socket.socket, load_command: LoadCommand) -> None:
        self._layout = layout
        self._listener = listener
        self._load_command = load_command

    def load(self, name: str) -> None:
        """Import the program of the process `name`. Raises ClusterFileError for an unknown name.

        In the fork server, all processes forked later share the import. Stores are started first,
        so the other programs are imported while they elect a leader.
        """
        cluster = self._cluster()
        if portable.FORK_IS_SAFE or name not in cluster.process_names:
            programs.load(cluster, name)

    def prerequisites(self, name: str) -> list[str] | None:
        """Return the processes that `name` needs: a replica's store or a node's shim. None if
        unknown.
        """
        cluster = self._cluster()
        names = cluster.process_names
        # An in-memory cluster that came back empty would hide the loss of its objects.
        if name not in names or cluster.in_memory:
            return None
        return [each for each in (name + STORE_SUFFIX, name + SHIM_SUFFIX) if each in names]

    def load_first(self) -> None:
        self.load(self._cluster().process_names[0])

    def ensure_credentials(self) -> list[str]:
        """Create or renew the cluster's credentials and return the messages. Raises
        CredentialsError.
        """
        messages: list[str] = []
        credentials.ensure(self._layout, self._cluster(), system_wall_clock, messages.append)
        return messages

    def run(self, name: str) -> int:
        """Run the process `name` until it ends, and return its exit code. Raises LauncherError."""
        if not portable.FORK_IS_SAFE:
            serves = name in self._cluster().api_processes
            fresh_process.execute(self._layout, name, self._listener if serves else None)
        return programs.run(self._layout, name, self._listener)

    def ended(self, name: str) -> None:
        """Kill the leftover pods of a shim that died. Called in the fork server when a process
        ends.
        """
        if name.endswith(SHIM_SUFFIX):
            state = self._layout.shim_state(name.removesuffix(SHIM_SUFFIX))
            try:
                leftovers.kill_leftovers(state)
            except StateError as error:
                log.error("cannot look for leftovers of %s: %s", name, error)

    def keep_warm(self, address: str) -> None:
        """Become a warm fork server, which offers the loaded imports to this user's next
        cluster.
        """
        warm_server.serve(address, partial(serve, self._load_command), self._warm_up)

    def _warm_up(self) -> warm_server.Command:
        """Do what libraries would otherwise do in the middle of each cluster's start."""
        with preloading.fast_imports("libraries"):
            import encodings.idna  # noqa: F401

            import cryptography.hazmat.backends.openssl  # noqa: F401
        programs.load_kinds()
        # OpenSSL sets up each algorithm at its first use. It reseeds its generator after a fork.
        unused = Authority.create("unused", system_wall_clock)
        unused.sign(Subject("unused"))
        ssl.create_default_context(cadata=unused.pem.decode())
        return self._load_command()

    def _cluster(self) -> Cluster:
        """Load the cluster file. It is read on each call because processes can be added."""
        return cluster_file.load(self._layout.cluster_file)


def serve(load_command: LoadCommand, root: Path, descriptors: Descriptors) -> int:
    """Run as the fork server of the cluster in `root`, and return the exit code."""
    layout = Layout.at(root)
    os.chdir(layout.root)
    fork_server.redirect_output(layout, fork_server.NAME)
    logs.configure(fork_server.NAME, rotated=layout.log(fork_server.NAME))
    running_code.record(layout, fork_server.NAME, os.getpid())
    portable.set_process_title(f"podling: {fork_server.NAME} ({layout.root})")
    # gRPC would look for other threads at every fork, and say so; there are none.
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
    process_lock.name_holder(
        descriptors.lock, process_lock.Holder(os.getpid(), descriptors.listener)
    )
    listener = socket.socket(fileno=descriptors.listener)
    server = ForkServer(
        layout,
        listener,
        Processes(layout, listener, load_command),
        api_servers=cluster_file.load(layout.cluster_file).possible_api_processes,
        tether=descriptors.tether,
    )
    is_removed = False
    if server.serve():
        with contextlib.suppress(LauncherError):
            user_namespace.enter(layout)
        if is_removed := all(map(node_mounts.release_node, layout.kubelet_directories())):
            fork_server.leave_directory(descriptors.listener, descriptors.lock)
            remove_tree(layout.root)
    listener.close()  # first: without the lock held the address counts as free
    os.close(descriptors.lock)
    if is_removed:
        hidden_files.remove_emptied(layout.root)
    return 0


def main(load_command: LoadCommand, root: str, *descriptors: str) -> int:
    """Call `serve` with the arguments that `podling.cli.fork_server` describes."""
    if root == warm_client.AHEAD:
        warm_server.serve_ahead(
            socket.socket(fileno=int(descriptors[0])), partial(serve, load_command)
        )
        return 0
    return serve(load_command, Path(root), Descriptors(*map(int, descriptors)))
