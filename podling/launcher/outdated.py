"""Finds the processes that still run an earlier version, or from a replaced installation.

Those of the previous release are upgraded live. Older ones are only recognized, because this
version may misread them. `podling down` stops them by their locks, which all releases hold.
"""

import contextlib
from dataclasses import dataclass
from http import HTTPStatus

from podling.cluster.config import in_memory
from podling.cluster.errors import ClusterError, LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import SHIM_SUFFIX, Cluster
from podling.kube.objects.errors import ApiError
from podling.launcher.forking import fork_client, running_code
from podling.version import PREVIOUS_RELEASE, is_too_old

OLDEST_SHIM = "0.2.3136"
"""A shim outlives upgrades, and replacing it restarts its pods. So this does not follow
PREVIOUS_RELEASE, but is raised only when a change cannot work with an older shim.
"""
RESTART = "podling down; podling up"
RESTART_MACHINES = (
    f"Run `podling down` on every machine that is older than {PREVIOUS_RELEASE}, which stops its "
    "pods. Then install this version on each, and run `podling up`"
)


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
    too_old: tuple[str, ...] = ()
    """Those of `restart` that are older than the previous release."""

    @property
    def code(self) -> str:
        """What the outdated processes run, as messages name it."""
        is_same = self.version == running_code.installed().version and not self.restarts_pods
        return f"Podling {self.version}{' from a replaced Python environment' if is_same else ''}"

    def command(self, cluster: Cluster) -> str:
        """Return the command line that replaces the outdated processes."""
        if self.too_old and not cluster.machine:
            return RESTART
        return f"podling {'upgrade' if cluster.machine else 'up'}"

    def __bool__(self) -> bool:
        return bool(self.restart)

    @property
    def restarts_pods(self) -> bool:
        return any(name.endswith(SHIM_SUFFIX) for name in self.restart)


def find(layout: Layout, cluster: Cluster) -> Outdated:
    """Compare the versions of the running processes with the installed one."""
    installed = running_code.installed()
    version, restart, kept, too_old = "", [], [], {}
    # A fork server that does not answer yet has not recorded its version either.
    fork_server = [fork_client.NAME] if fork_client.ForkClient(layout).answers() else []
    for name in (*cluster.process_names, *fork_server):
        code = running_code.of(layout, name)
        # A shim imports nothing after its start, and an in-memory cluster would lose its objects.
        stays = name.endswith(SHIM_SUFFIX) or cluster.in_memory
        if code is None or (code == installed and (stays or not code.is_replaced)):
            continue
        if code.is_newer_than(installed):
            return Outdated(newer=code.version)
        if _is_too_old(name, code.version):
            too_old[name] = code.version
            restart.append(name)
        elif name.endswith(SHIM_SUFFIX) and code.shim_protocol == installed.shim_protocol:
            kept.append(name)
        else:
            version = code.version
            restart.append(name)
    version = next(iter(too_old.values()), version)
    return Outdated(version, tuple(restart), tuple(kept), too_old=tuple(too_old))


def _is_too_old(name: str, version: str) -> bool:
    oldest = OLDEST_SHIM if name.endswith(SHIM_SUFFIX) else PREVIOUS_RELEASE
    return is_too_old(version, oldest)


def refuse_too_old(old: Outdated, cluster: Cluster) -> None:
    """Raise ClusterError, with the remedy, if a process is older than the previous release."""
    if not old.too_old:
        return
    if cluster.in_memory:
        remedy = f"That needs a restart, in which {in_memory.LOSES_OBJECTS}"
    elif cluster.machine and not all(name.endswith(SHIM_SUFFIX) for name in old.too_old):
        remedy = RESTART_MACHINES
    else:
        remedy = f"Restart all processes here, and with them the pods: {RESTART}"
    raise ClusterError(
        f"{old.code} still runs as {', '.join(old.too_old)}. A live upgrade needs "
        f"{PREVIOUS_RELEASE} or later, so nothing was changed. {remedy}"
    )


def explain(layout: Layout, error: ApiError) -> str:
    """Return the message of an error, and its likely remedy if the server runs old code."""
    with contextlib.suppress(LauncherError, OSError):
        cluster = cluster_file.load(layout.cluster_file)
        is_unknown = error.code in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED)
        if is_unknown and (old := find(layout, cluster)):
            return (
                f"{error}; the cluster still runs {old.code}, which may lack this "
                f"command: restart it with: {old.command(cluster)}"
            )
    return str(error)
