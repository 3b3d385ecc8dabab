"""Finds the processes that still run an earlier version, or from a replaced installation."""

import contextlib
from dataclasses import dataclass
from http import HTTPStatus

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import SHIM_SUFFIX, Cluster
from podling.kube.objects.errors import ApiError
from podling.launcher.forking import fork_client, running_code

FIRST_SHIM_SUFFIX = "-launcher"
"""The suffix of a node's shim process name in the first release."""


@dataclass(frozen=True, slots=True)
class Outdated:
    """The processes that run an outdated version. Truthy if any must be restarted."""

    version: str = ""
    """The Podling version that the outdated processes run."""
    restart: tuple[str, ...] = ()
    """The processes that must be restarted."""
    kept_shims: tuple[str, ...] = ()
    """Old shims that the current kubelet can talk to. They are kept so that their pods keep
    running.
    """
    newer: str = ""
    """The version of a process that is newer than the installed one. If set, nothing is
    restarted.
    """

    @property
    def code(self) -> str:
        """What the outdated processes run, as messages name it."""
        is_same = self.version == running_code.installed().version and not self.restarts_pods
        return f"Podling {self.version}{' from a replaced Python environment' if is_same else ''}"

    def __bool__(self) -> bool:
        return bool(self.restart)

    @property
    def restarts_pods(self) -> bool:
        return any(name.endswith((SHIM_SUFFIX, FIRST_SHIM_SUFFIX)) for name in self.restart)


def find(layout: Layout, cluster: Cluster) -> Outdated:
    """Compare the versions of the running processes with the installed one."""
    installed = running_code.installed()
    first_shims = [node.name + FIRST_SHIM_SUFFIX for node in cluster.nodes]
    version, restart, kept = "", [], []
    # A fork server that does not answer yet has not recorded its version either.
    fork_server = [fork_client.NAME] if fork_client.ForkClient(layout).answers() else []
    for name in (*first_shims, *cluster.process_names, *fork_server):
        code = running_code.of(layout, name)
        # A shim imports nothing after its start, and an in-memory cluster would lose its objects.
        stays = name.endswith(SHIM_SUFFIX) or cluster.in_memory
        if code is None or (code == installed and (stays or not code.is_replaced)):
            continue
        if code.is_newer_than(installed):
            return Outdated(newer=code.version)
        if name.endswith(SHIM_SUFFIX) and code.shim_protocol == installed.shim_protocol:
            kept.append(name)
        else:
            version = code.version
            restart.append(name)
    return Outdated(version, tuple(restart), tuple(kept))


def explain(layout: Layout, error: ApiError) -> str:
    """Return the message of an error, and its likely remedy if the server runs old code."""
    with contextlib.suppress(LauncherError, OSError):
        cluster = cluster_file.load(layout.cluster_file)
        is_unknown = error.code in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED)
        if is_unknown and (old := find(layout, cluster)):
            return (
                f"{error}; the cluster still runs {old.code}, which may lack this "
                f"command: restart it with: podling {'upgrade' if cluster.machine else 'up'}"
            )
    return str(error)
