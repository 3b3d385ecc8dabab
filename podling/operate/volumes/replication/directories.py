"""Inspects and removes this machine's volume directories, updates their metadata, and bars new pods
from them before a move.

A directory that may have the only instance of some data is never deleted, but renamed to
VOLUMES/set-aside/NAME-TIME. These functions raise OSError, and ValueError for an invalid name.
"""

import contextlib
import errno
import itertools
import os
import time
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from podling.aiokit.files import durable_files, room
from podling.aiokit.files.file_trees import remove_tree
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Disk, InUse, Owned, Source
from podling.kube.objects import volume_state
from podling.kube.objects.volume_state import Mark, State, Version, VolumeRecord
from podling.launcher.forking import process_lock
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes.capture import writers
from podling.operate.volumes.replication import locks, messages, store

ASIDE: Final = "set-aside"


def look(layout: Layout, node: str, folders: Sequence[str] | None) -> Disk:
    """Report on this machine's directories and stored copies of the named volumes, or of all
    volumes for None.

    This does not wait for copies or moves that are under way.
    """
    marks, owned = VolumeMarks(layout.volumes), {}
    names = store.names(layout) if folders is None else list(map(messages.name_of, folders))
    # An arrival writes the mark before the copy goes, so in this order one of them is seen.
    heads = {name: store.Store(layout, name).head() for name in names}
    ages = {name: store.Store(layout, name).age() for name, head in heads.items() if head}
    folders = marks.folders() if folders is None else folders
    in_use = used(layout, folders)
    for folder in folders:
        found = marks.directory(folder)
        if found.mark and not found.exists and not found.mark.expects_data:
            with marks.locked():
                if (found := marks.directory(folder)).mark and not found.exists:
                    marks.write(folder, replace(found.mark, expects_data=True))
            found = marks.directory(folder)
        owned[folder] = Owned(found, folder in in_use)
    return Disk(
        node_runs=_runs(layout, node),
        free=room.free(layout.volumes if layout.volumes.exists() else layout.root),
        owned=owned,
        copies={name: head.replica for name, head in heads.items() if head},
        aside=tuple(sorted(map(str, (layout.volumes / ASIDE).glob("*")))),
        moments={name: head.began for name, head in heads.items() if head},
        ages={name: age for name, age in ages.items() if age is not None},
    )


def used(layout: Layout, folders: Collection[str]) -> set[str]:
    """Return the volume directories among `folders` that are mounted by a pod which is running, or
    which its kubelet could restart.
    """
    found = set[str]()
    if not folders:
        return found
    for pod, its_folders in writers.pods(layout, folders).items():
        try:
            is_alive = _runs(layout, pod[0]) or bool(writers.finder(layout, [pod])())
        except OSError:
            is_alive = True
        if is_alive:
            found |= its_folders
    return found


def adopt(layout: Layout, folder: str, identity: str) -> None:
    marks = VolumeMarks(layout.volumes)
    with locks.acquired(layout, "directories", [messages.name_of(folder)]), marks.locked():
        found = marks.directory(folder)
        if found.mark and found.mark.identity == identity:
            return
        if not found.exists:
            raise OSError("the volume's directory is missing")
        expects_data = not found.is_empty and not used(layout, [folder])
        marks.write(folder, Mark(identity, expects_data=expects_data))


def admit(
    layout: Layout,
    sources: Sequence[Source],
    raised: Collection[str] = (),
    known_used: Collection[str] = (),
) -> list[Mark]:
    """Check that each directory holds the data that the controller expects to copy, and return its
    updated metadata.

    For the last copy before a move or shutdown, new pods are barred from the volume. The
    directories in `raised` get the next serial number. No pods are sought for those in
    `known_used`. The caller must hold the directories' locks.
    """
    marks, admitted = VolumeMarks(layout.volumes), []
    with marks.locked():
        in_use = {*known_used, *used(layout, {each.folder for each in sources} - {*known_used})}
        for source in sources:
            found = marks.directory(source.folder)
            record = VolumeRecord(
                format=volume_state.FORMAT,
                cluster=0,
                identity=source.identity,
                version=source.version,
                state=State.OPEN,
            )
            if reason := volume_state.mismatch(record, found):
                raise OSError(reason)
            if not (mark := found.mark) or not mark.identity:
                raise OSError(
                    "the controller has not noticed yet that the volume was restored from a backup"
                )
            version = mark.version
            if source.folder in raised:
                version = Version(version.epoch, version.serial + 1)
            expects_data = not found.is_empty and source.folder not in in_use
            admitted.append(
                Mark(mark.identity, version, max(mark.closed, source.closed), expects_data)
            )
        for source, mark in zip(sources, admitted, strict=True):
            marks.write(source.folder, mark)
    if any(each.closed and each.folder in in_use for each in sources):
        raise InUse("a pod still uses the volume")
    return admitted


def drop(layout: Layout, folder: str, mark: Mark, *, sets_aside: bool) -> None:
    """Remove a volume's directory, but only if no pod uses it and its metadata still equals `mark`.

    With `sets_aside`, the files are kept in the `set-aside` directory instead of being deleted.
    """
    marks, name, path = (
        VolumeMarks(layout.volumes),
        messages.name_of(folder),
        layout.volumes / folder,
    )
    with locks.acquired(layout, "directories", [name]):
        trash = store.trash(layout) / name
        remove_tree(trash)
        with marks.locked():  # A rename leaves no time in which a pod could get half of it.
            if marks.read(folder) != mark or used(layout, [folder]):
                return
            if sets_aside:
                set_aside(layout, path, name)
            elif os.path.lexists(path):
                _discard(layout, path, trash)
            marks.remove(folder)
        if trash.is_symlink():
            trash.unlink()
        if not remove_tree(trash):
            raise OSError(f"cannot remove {trash}: it holds a mount or another user's files")


def _discard(layout: Layout, path: Path, trash: Path) -> None:
    try:
        store.make_folder(layout)
        durable_files.make_folder(trash.parent, 0o700)
        durable_files.move(path, trash)
    except OSError as error:
        if error.errno not in (errno.EXDEV, errno.ENOSPC) or not remove_tree(path):
            raise
        durable_files.sync_folder(path.parent)


def set_aside(layout: Layout, path: Path, name: str) -> None:
    """Move whatever is at `path` into the `set-aside` directory, where it is kept for the user. An
    empty directory is removed instead.
    """
    with contextlib.suppress(OSError):
        path.rmdir()
    if os.path.lexists(path):
        durable_files.make_folder(folder := layout.volumes / ASIDE, 0o700)
        first = f"{name[:220]}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"
        names = itertools.chain([first], (f"{first}-{n}" for n in itertools.count(2)))
        durable_files.move(
            path, next(folder / each for each in names if not os.path.lexists(folder / each))
        )


def _runs(layout: Layout, node: str) -> bool:
    return process_lock.holder(layout.lock(node)) is not None
