"""Turns a stored copy into the volume's directory, without copying any file's content.

A directory tree is built from hard links to the copy's files. Once that tree is durable, it counts
as the copy, and the copy's own files are removed. Then the directory's metadata file (its `Mark`)
is written, and one rename makes the tree the volume's directory. So a power cut leaves either a
copy, or a volume directory with its metadata. These functions raise OSError.
"""

import contextlib
import os
from pathlib import Path

from msgspec.structs import replace

from podling.aiokit.files import durable_files, room
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Arrival, InUse, Replica
from podling.kube.objects.volume_state import Mark, Version
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes import attributes, unpacking
from podling.operate.volumes.replication import content, directories, locks, messages
from podling.operate.volumes.replication.store import SLOTS, Store


def arrive(layout: Layout, arrival: Arrival) -> Version:
    """Turn the copy into the volume's directory, and return its version. This is idempotent."""
    folder, name = arrival.folder, messages.name_of(arrival.folder)
    marks, store, path = VolumeMarks(layout.volumes), Store(layout, name), layout.volumes / folder
    least = Version(arrival.version.epoch + 1, arrival.version.serial)
    with locks.acquired(layout, "copies", [name]), locks.acquired(layout, "directories", [name]):
        head, found = store.settle(), marks.directory(folder)
        if found.mark and found.mark.identity == arrival.identity and found.mark.version >= least:
            if found.mark.version.epoch > least.epoch:
                raise OSError(
                    "this machine already has a newer version of the volume than the move expects"
                )
            is_unfinished = head and head.is_tree and _fits(head.replica, arrival)
            if found.exists and not is_unfinished:
                return found.mark.version
        if head is None or not _fits(head.replica, arrival):
            raise OSError(
                "this machine does not have the copy of the volume that the controller expects"
            )
        durable_files.make_folder(path.parent, 0o755)
        if path.parent.stat().st_dev != store.path.stat().st_dev:
            raise OSError(f"{path.parent} and {store.path} are on different file systems")
        _make_tree(store)
        for slot in SLOTS:
            content.remove(store.path, slot)
        has_files = _has_entries(store.tree)
        version = Version(least.epoch, head.replica.version.serial)
        with marks.locked():
            if directories.used(layout, [folder]):
                raise InUse("a pod still uses an earlier directory of the volume on this machine")
            directories.set_aside(layout, path, name)
            WrittenVolumes(layout.volumes).replace(path, head.written_by)
            marks.write(folder, Mark(arrival.identity, version, expects_data=has_files))
            durable_files.move(store.tree, path)
        store.settle()
        return version


def drop(layout: Layout, name: str, replica: Replica, *, sets_aside: bool) -> None:
    """Remove this machine's copy of a volume, but only if its data ID and version still equal
    `replica`.

    With `sets_aside`, the files are kept in the `set-aside` directory instead of being deleted.
    """
    store = Store(layout, messages.checked_name(name))
    with locks.acquired(layout, "copies", [name]):
        if (head := store.head()) and head.replica == replica:
            if sets_aside:
                store.settle()
                set_aside(layout, store)
                store.settle()
            else:
                store.remove()


def set_aside(layout: Layout, store: Store) -> None:
    """Keep a copy's files for the user, as an ordinary directory tree below `set-aside`.

    The copy must have no committed changes that are still to be applied.
    """
    _make_tree(store)
    directories.set_aside(layout, store.tree, store.name)


def _fits(replica: Replica, arrival: Arrival) -> bool:
    is_same = (replica.identity, replica.version.epoch) == (arrival.identity, arrival.version.epoch)
    return is_same and replica.version >= arrival.version


def _has_entries(folder: Path) -> bool:
    with contextlib.suppress(PermissionError), os.scandir(folder) as entries:
        return next(entries, None) is not None
    return True


def _make_tree(store: Store) -> None:
    head = store.head()
    assert head is not None
    if not head.is_tree:
        with store.opened() as found:
            found.discard()
            room.check(store.path, 0)
            head = store.head() or head  # Opening it may have migrated it.
            store.write_head(head := replace(head, token=""))
            unpacking.link_tree(store.tree, found, attributes.write)
        durable_files.sync_file_system(store.path)
        store.write_head(replace(head, is_tree=True))
    content.remove(store.path, head.slot)
