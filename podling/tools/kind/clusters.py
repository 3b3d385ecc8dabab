"""Finds, creates and deletes the clusters of `kind`, and copies their logs."""

import contextlib
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from podling.aiokit.files import user_paths
from podling.aiokit.system import ids
from podling.cluster import real_nodes
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.config import published_ports
from podling.cluster.errors import LauncherError
from podling.cluster.identity import credentials, user_kubeconfig
from podling.cluster.layout import Layout
from podling.cluster.private_files import locked
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import shim_of
from podling.cluster.waiting import Deadline
from podling.kube.objects import own_volumes, volumes
from podling.kube.objects.errors import ApiError
from podling.launcher import cluster_list
from podling.launcher.local_cluster import LocalCluster
from podling.node import user_home
from podling.node.runtime.shim.isolation.credentials import KIND_CLUSTERS
from podling.tools.kind import advice, mounts, specs
from podling.tools.kind.plan import Plan

HOME_VARIABLE = cluster_list.KIND_VARIABLE
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
MERGE_PATCH = "application/merge-patch+json"
TURN_SECONDS = 1800.0

Say = Callable[[str], None]


def _home() -> Path:
    return user_paths.expand(os.environ.get(HOME_VARIABLE) or user_home.place(KIND_CLUSTERS))


def names() -> list[str]:
    return sorted(file.parent.name for file in _home().glob("*/cluster.yaml"))


def layout_of(name: str) -> Layout:
    """Return where the cluster is or would be. Raises LauncherError for a name that is a path."""
    if not name or name.startswith(".") or os.sep in name:
        raise LauncherError(f"'{name}' is not a valid cluster name")
    return Layout.at(_home() / name)


def existing(name: str) -> Layout:
    if name not in names():
        raise LauncherError(f'unknown cluster "{name}"')
    return layout_of(name)


def node_names(name: str) -> list[str]:
    if name not in names():
        return []
    return [node.name for node in cluster_file.load(layout_of(name).cluster_file).nodes]


@contextlib.contextmanager
def turn(name: str, say: Say) -> Iterator[Say]:
    """Wait until no other `kind` changes this cluster, and keep the others waiting.

    Yields a `say` that gives advice in kind's terms, as the errors of the block then do.
    """
    root = layout_of(name).root
    if not real_nodes.are_possible():  # No cluster can exist here, so leave no folder for a lock.
        yield say
        return
    _home().mkdir(mode=0o700, parents=True, exist_ok=True)
    lock = _home() / f".{name}.lock"  # It must outlast the cluster's directory.
    with locked(lock, Deadline(TURN_SECONDS, say), "another kind"):
        try:
            yield lambda message: say(advice.reworded(message, root))
        except LauncherError as error:
            raise LauncherError(advice.reworded(str(error), root)) from None
        finally:
            lock.unlink(missing_ok=True)


def create(plan: Plan, timeout: float, say: Say, *, retain: bool) -> Layout:
    """Start a new cluster in the caller's `turn`. Raises LauncherError.

    One that fails is removed, unless `retain`.
    """
    if plan.name in names():
        raise LauncherError(f'node(s) already exist for a cluster with the name "{plan.name}"')
    layout = layout_of(plan.name)
    spec = specs.of(plan, say)
    launcher = LocalCluster(layout, ids.system_rng(), say)
    try:
        launcher.up(spec, timeout)
        _furnish(AdminClient.of(layout), plan)
        _link_static_pods(layout, plan)
    except LauncherError, ApiError, OSError:
        if not retain:
            launcher.down(purge=True)
        raise
    return layout


def _furnish(client: AdminClient, plan: Plan) -> None:
    """Do what kubeadm and kind do as administrators. A kubelet may not give itself a role."""
    for node in plan.nodes:
        patch = {"metadata": {"labels": node.labels}}
        taints = {"spec": {"taints": node.taints}} if node.taints else {}
        path = f"/api/v1/nodes/{node.name}"
        client.request("PATCH", path, patch | taints, content_type=MERGE_PATCH)
    mark = volumes.DEFAULT_MARKS[0]
    standard = {
        "metadata": {"name": "standard", "annotations": {mark: "true"}},
        "provisioner": own_volumes.LOCAL_PATH,
        "volumeBindingMode": volumes.WAIT_FOR_FIRST_CONSUMER,
    }
    client.request("POST", CLASSES, standard)
    demoted = {"metadata": {"annotations": {mark: "false"}}}
    client.request("PATCH", f"{CLASSES}/podling-local", demoted, content_type=MERGE_PATCH)


def _link_static_pods(layout: Layout, plan: Plan) -> None:
    for node in plan.nodes:
        folder = layout.data(node.name) / "manifests"
        for mount in node.mounts:
            if mount.path.parent == mounts.STATIC_PODS:
                folder.mkdir(exist_ok=True)
                (folder / mount.path.name).symlink_to(mount.source)


def delete(name: str, kubeconfig: Path | None, say: Say) -> None:
    """Remove a cluster and its context, if there is one."""
    layout = layout_of(name)
    LocalCluster(layout, ids.system_rng(), say).down(purge=True)
    for path in [kubeconfig] if kubeconfig else user_kubeconfig.search_path(layout, os.environ):
        user_kubeconfig.remove(layout, path)


def kubeconfig(name: str, *, internal: bool) -> dict[str, object]:
    """Return a self-contained kubeconfig with the context `kind-NAME`."""
    layout = existing(name)
    cluster = cluster_file.load(layout.cluster_file)
    published = (each for each in published_ports.parse(cluster.publish) if not each.node)
    server = next((f"https://{each.address}:{each.port}" for each in published), cluster.api_url)
    access = credentials.administrator_access(layout, cluster)
    server = cluster.replicas[0].api_url if internal else server
    return user_kubeconfig.standalone(layout, f"kind-{name}", server, access)


def export_logs(layout: Layout, folder: Path) -> None:
    """Copy the logs of each node and its pods into its directory, and all processes' logs."""
    for source, target in _logs(layout):
        (folder / target).parent.mkdir(parents=True, exist_ok=True)
        try:
            shutil.copyfile(source, folder / target)
        except FileNotFoundError:  # It was rotated, or its pod was deleted.
            continue


def _logs(layout: Layout) -> Iterator[tuple[Path, Path]]:
    for file in (layout.root / "logs").iterdir():
        yield file, Path("podling", file.name)
    for node in cluster_file.load(layout.cluster_file).nodes:
        yield layout.log(node.name), Path(node.name, "kubelet.log")
        yield layout.log(shim_of(node.name)), Path(node.name, "containerd.log")
        root = (layout.data(node.name) / "log").resolve()
        for file in root.rglob("*"):
            # A pod that mounts /var/log could have left a link to any file.
            if file.is_file() and file.resolve().is_relative_to(root):
                yield file, node.name / file.relative_to(root)
