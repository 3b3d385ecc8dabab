"""The directories of the volumes that this machine owns or has owned, and their marks.

A directory that may have the only instance of some data is never deleted, but renamed to
VOLUMES/set-aside/NAME-TIME. These functions raise OSError, and ValueError for an invalid name.
"""

import contextlib
import errno
import itertools
import os
import stat
import time
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import is_mount_point, remove_tree
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Disk, InUse, Owned, Source
from podling.kube.objects import volume_placement
from podling.kube.objects.volume_placement import Mark, Placement, State
from podling.launcher.forking import process_lock
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes import room, writers
from podling.operate.volumes.replication import index, messages, store, turns

ASIDE: Final = "set-aside"


def look(layout: Layout, node: str, folders: Sequence[str] | None) -> Disk:
    """Report on these directories and their copies, or on all. It waits for no operation."""
    marks, owned = VolumeMarks(layout.volumes), {}
    names = store.names(layout) if folders is None else list(map(messages.name_of, folders))
    # An arrival writes the mark before the copy goes, so in this order one of them is seen.
    heads = {name: store.Store(layout, name).head() for name in names}
    folders = marks.folders() if folders is None else folders
    in_use = used(layout, folders)
    for folder in folders:
        found = marks.directory(folder)
        if found.mark and not found.exists and not found.mark.is_resting:
            with marks.locked():
                if (found := marks.directory(folder)).mark and not found.exists:
                    marks.write(folder, replace(found.mark, is_resting=True))
            found = marks.directory(folder)
        owned[folder] = Owned(found, folder in in_use)
    return Disk(
        node_runs=_runs(layout, node),
        free=room.free(layout.volumes if layout.volumes.exists() else layout.root),
        owned=owned,
        copies={name: head.held for name, head in heads.items() if head},
        aside=tuple(sorted(map(str, (layout.volumes / ASIDE).glob("*")))),
        moments={name: head.began for name, head in heads.items() if head},
    )


def used(layout: Layout, folders: Collection[str]) -> set[str]:
    """Return the volumes of the pods that run, or that a running kubelet could start."""
    found = set[str]()
    for pod, its in writers.pods(layout, folders).items() if folders else ():
        try:
            is_alive = _runs(layout, pod[0]) or bool(writers.finder(layout, [pod])())
        except OSError:
            is_alive = True
        found |= its if is_alive else set()
    return found


def adopt(layout: Layout, folder: str, identity: str) -> None:
    marks = VolumeMarks(layout.volumes)
    with turns.taken(layout, "directories", [messages.name_of(folder)]), marks.locked():
        found = marks.directory(folder)
        if found.mark and found.mark.identity == identity:
            return
        if not found.exists:
            raise OSError("its directory is missing")
        index.keep_only(layout, folder)
        is_resting = not found.is_empty and not used(layout, [folder])
        marks.write(folder, Mark(identity, is_resting=is_resting))


def admit(layout: Layout, sources: Sequence[Source], raised: Collection[str] = ()) -> list[Mark]:
    """Check that volumes may be sent, close them as ordered, and return their marks.

    The directories in `raised` get the next serial number. The caller has their turn.
    """
    marks, admitted = VolumeMarks(layout.volumes), []
    with marks.locked():
        in_use = used(layout, [each.folder for each in sources])
        for source in sources:
            found = marks.directory(source.folder)
            record = Placement(
                format=volume_placement.FORMAT,
                cluster=0,
                identity=source.identity,
                version=source.version,
                state=State.OPEN,
            )
            if reason := volume_placement.misfit(record, found):
                raise OSError(reason)
            if not (mark := found.mark) or not mark.identity:
                raise OSError("its directory was restored, and is not recorded yet")
            version = mark.version._replace(serial=mark.version.serial + (source.folder in raised))
            is_resting = not found.is_empty and source.folder not in in_use
            admitted.append(
                Mark(mark.identity, version, max(mark.closed, source.closed), is_resting)
            )
        for source, mark in zip(sources, admitted, strict=True):
            marks.write(source.folder, mark)
    if any(each.closed and each.folder in in_use for each in sources):
        raise InUse("a pod still has the volume")
    return admitted


def drop(layout: Layout, folder: str, mark: Mark, *, keeps: bool) -> None:
    """Remove a directory or set it aside, and then remove its mark, unless either has changed."""
    marks, name, path = (
        VolumeMarks(layout.volumes),
        messages.name_of(folder),
        layout.volumes / folder,
    )
    with turns.taken(layout, "directories", [name]):
        trash = store.trash(layout) / name
        remove_tree(trash)
        with marks.locked():  # A rename leaves no time in which a pod could get half of it.
            if marks.read(folder) != mark or used(layout, [folder]):
                return
            if keeps:
                set_aside(layout, path, name)
            elif os.path.lexists(path):
                _discard(layout, path, trash)
            index.keep_only(layout, folder)
            marks.remove(folder)
        if trash.is_symlink():
            trash.unlink()
        if not remove_tree(trash):
            raise OSError(f"cannot remove {trash}: it holds a mount or another user's files")


def _discard(layout: Layout, path: Path, trash: Path) -> None:
    try:
        store.make_folder(layout)
        durable_files.make_folder(trash.parent, 0o700)
        move(path, trash)
    except OSError as error:
        if error.errno not in (errno.EXDEV, errno.ENOSPC) or not remove_tree(path):
            raise
        durable_files.sync_folder(path.parent)


def set_aside(layout: Layout, path: Path, name: str) -> None:
    """Move whatever is at `path` to where only the user sees it. An empty directory is removed."""
    with contextlib.suppress(OSError):
        path.rmdir()
    if os.path.lexists(path):
        durable_files.make_folder(folder := layout.volumes / ASIDE, 0o700)
        first = f"{name[:220]}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"
        names = itertools.chain([first], (f"{first}-{n}" for n in itertools.count(2)))
        move(path, next(folder / each for each in names if not os.path.lexists(folder / each)))


def move(source: Path, target: Path) -> None:
    """Rename a directory, even one that its pod has closed. That is on disk on return."""
    if is_mount_point(source):
        raise OSError(errno.EBUSY, f"{source} is a mount point, so unmount it first")
    mode = source.lstat().st_mode
    is_closed = stat.S_ISDIR(mode) and not os.access(source, os.W_OK)
    if is_closed:  # Its entry `..` changes.
        source.chmod(mode | stat.S_IWUSR)
    source.rename(target)
    if is_closed:
        target.chmod(mode)
    durable_files.sync_folder(target.parent)
    durable_files.sync_folder(source.parent)


def _runs(layout: Layout, node: str) -> bool:
    return process_lock.holder(layout.lock(node)) is not None
