"""Finds the user's clusters, and tells their state from their files alone."""

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file, sizes
from podling.launcher.forking import process_lock
from podling.node.runtime.shim.isolation import credentials, homes

KIND_VARIABLE = "PODLING_KIND_DIR"


@dataclass(frozen=True, slots=True)
class Listed:
    name: str
    directory: str
    current: bool
    """Whether commands use this cluster if they get no --dir."""
    state: str
    """One of running, degraded, stopped and damaged."""
    replicas: int | None = None
    nodes: int | None = None
    """Hollow nodes count too."""
    server: str = ""
    note: str = ""


def find(current: Layout) -> list[Listed]:
    """Return the clusters that exist, by name. This starts and changes nothing."""
    places = [home / credentials.DEFAULT_CLUSTER for home in homes.own()]
    kind_homes = [home / credentials.KIND_CLUSTERS for home in homes.own()]
    if given := os.environ.get(KIND_VARIABLE):
        kind_homes.append(Layout.at(Path(given)).root)
    for folder in (*kind_homes, *(home / credentials.CLUSTER_LINKS for home in homes.own())):
        with contextlib.suppress(OSError):
            places += folder.iterdir()
    of_kind, here = set(map(_real, kind_homes)), _real(current.root)
    found = []
    for root in {here, *map(_real, places)}:
        # A purge may have left volumes behind, but never keys or settings.
        if os.path.lexists(root / "cluster.yaml") or os.path.exists(root / "pki/ca.key"):
            name = "default" if root.name == credentials.DEFAULT_CLUSTER else root.name
            name = f"kind-{root.name}" if root.parent in of_kind else name
            found.append(_describe(Layout(root), name, current=root == here))
    return sorted(found, key=lambda each: (each.name, each.directory))


def _real(path: Path) -> Path:
    return Path(os.path.realpath(path))


def _describe(layout: Layout, name: str, *, current: bool) -> Listed:
    directory = str(layout.root)
    try:
        if not os.path.lexists(layout.cluster_file):
            raise LauncherError(f"{layout.cluster_file} is missing")
        cluster = cluster_file.load(layout.cluster_file)
        down = [n for n in cluster.process_names if process_lock.holder(layout.lock(n)) is None]
        replicas, nodes = len(cluster.replicas), len(cluster.nodes)
        notes = ["in memory"] if cluster.in_memory else []
        if cluster.machine is not None:
            machines = roster.load(layout).machines
            replicas = sum(each.has_replica for each in machines)
            nodes = sum(each.has_node for each in machines)
            notes.append(f"machines: {len(machines)}, of which this is {cluster.machine.name}")
        if size := sizes.unfinished(layout):
            notes.append(f"changing to {size}")
    except (LauncherError, OSError) as error:
        return Listed(name, directory, current, "damaged", note=str(error))
    state = "stopped" if len(down) == len(cluster.process_names) else "running"
    if down and state == "running":
        state = "degraded"
        notes.append(f"not running: {', '.join(dict.fromkeys(map(cluster_file.member_of, down)))}")
    nodes += cluster.hollow_nodes
    return Listed(
        name, directory, current, state, replicas, nodes, cluster.api_url, "; ".join(notes)
    )
