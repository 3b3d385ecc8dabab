"""Removes the files of a cluster that has stopped, including those of its subordinate IDs."""

import contextlib
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from podling.aiokit.files.durable_files import UNFINISHED
from podling.aiokit.files.file_trees import remove_tree
from podling.cluster import ownership
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.cluster.waiting import reported
from podling.launcher import hidden_files
from podling.node import lease_files
from podling.node.kubelet.volumes import node_mounts
from podling.node.runtime import open_folders


def release_node(layout: Layout, kubelet: Path) -> bool:
    """Unmount a node's volumes and free those in memory. Returns whether nothing is mounted."""
    released = node_mounts.release_node(kubelet)
    if user_namespace.is_outside(layout) and any(
        link.exists() for link in kubelet.glob(f"pods/*/{node_mounts.MEMORY}")
    ):
        with contextlib.suppress(LauncherError):  # A cluster without its IDs must still stop.
            user_namespace.call(layout, partial(node_mounts.release_node, kubelet))
    return released


def remove_member(layout: Layout, name: str) -> None:
    """Remove the data of one replica or node, whose processes have ended. Raises LauncherError."""
    folder = layout.data(name)
    for kubelet in layout.kubelet_directories(name):
        if not release_node(layout, kubelet):
            raise LauncherError(f"a volume below {kubelet} is still mounted: unmount it first")
    for sandbox in folder.glob("runtime/sandboxes/*"):
        open_folders.remove(sandbox)
    if reason := _remove(layout, folder):
        raise LauncherError(f"cannot remove all of {folder}: {reason}")


def purge(layout: Layout, say: Callable[[str], None], *, keep_volumes: bool) -> None:
    """Remove all that is the cluster's, and say what has to stay."""
    root = layout.root
    data = set(root.glob("data/*")) - {layout.volumes} if keep_volumes else {root / "data"}
    if keep_volumes and any(layout.volumes.glob("*")):
        with contextlib.suppress(OSError):  # The names of most volumes tell the same.
            (root / ownership.KEPT_VOLUMES).touch()
    remove_tree(layout.volumes / lease_files.FOLDER)  # Nothing would renew or end them.
    for sandbox in root.glob("data/*/runtime/sandboxes/*"):
        open_folders.remove(sandbox)
    is_complete = True
    # The keys come last: a store that outlived them could never be opened again.
    for folder in (*data, root / "images", root / "logs", root / "pki"):
        with reported(partial(describe_removal, folder), say):
            reason = _remove(layout, folder)
        if reason:
            say(f"kept in {folder}: {reason}")
            is_complete = False
    _remove_files(layout, keep_ids=keep_volumes or not is_complete)
    if not is_complete:
        return  # The mark stays, so that another purge can finish.
    # Last and in one step, because the lock is there, and another `up` may be waiting for it.
    removed = root / f".podling-removed-{os.getpid()}"
    remove_tree(removed)
    (root / "run").rename(removed)
    remove_tree(removed)
    with contextlib.suppress(OSError):  # It may hold the user's own files.
        root.rmdir()


def finish(layout: Layout) -> None:
    """Remove what a purge had to leave on a network file system, once its lock is closed."""
    for removed in layout.root.glob(".podling-removed-*"):
        hidden_files.remove_emptied(removed)
        with contextlib.suppress(OSError):
            layout.root.rmdir()


def describe_removal(folder: Path) -> str:
    """Say what is being removed. Most files in `data` are usually those of pods."""
    pods = 0
    with contextlib.suppress(OSError):  # A directory has just gone.
        for pattern in ("runtime/sandboxes/*", "*/runtime/sandboxes/*"):
            pods += len(list(folder.glob(pattern)))
    return f"the removal of {folder}" + (f" (pods left: {pods})" if pods else "")


def _remove_files(layout: Layout, *, keep_ids: bool) -> None:
    files = [layout.root / name for name in ownership.FILES]
    if not (layout.root / ownership.SUPPLIED_IMAGES).exists():
        files.append(layout.images)
    if keep_ids:
        files.remove(layout.user_ids)
    for file in files:
        for path in (file, *layout.root.glob(f".{file.name}.????????{UNFINISHED}")):
            if not path.is_dir():
                path.unlink(missing_ok=True)


def _remove(layout: Layout, folder: Path) -> str:
    """Remove a directory, and return why some of it is left, or "" if nothing is."""
    remove = partial(remove_tree, folder, own_disk=folder.parent == layout.root)
    try:
        # Most directories have only the user's own files, and need no further process.
        if remove() or user_namespace.call(layout, remove):
            return ""
    except LauncherError as error:
        return str(error)
    if hidden := hidden_files.remaining(folder):
        return f"{hidden}, a deleted file that a program has open; end that, and purge again"
    return "" if remove() else "mounts, and what this user may not remove"
