"""Makes a volume's directory from its copy, in a time that depends on its files, not its bytes.

The tree is built from hard links to the copy's files. Once it is on disk, it is the copy, and those
files go. Then the mark is written, and one rename ends the copy and begins the volume. So after a
power cut there is either a copy or a marked directory. These functions raise OSError.
"""

import contextlib
import os

from msgspec.structs import replace

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Arrival, Held, InUse
from podling.kube.objects.volume_placement import Mark, Version
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes import room, unpacking
from podling.operate.volumes.replication import attributes, directories, index, messages, turns
from podling.operate.volumes.replication.store import Store
from podling.operate.volumes.trees import Tree


def arrive(layout: Layout, arrival: Arrival) -> Version:
    """Carry out the order, unless that was done before, and return the mark's version."""
    folder, name = arrival.folder, messages.name_of(arrival.folder)
    marks, store, path = VolumeMarks(layout.volumes), Store(layout, name), layout.volumes / folder
    least = Version(arrival.version.epoch + 1, arrival.version.serial)
    with turns.taken(layout, "copies", [name]), turns.taken(layout, "directories", [name]):
        head, found = store.settle(), marks.directory(folder)
        if found.mark and found.mark.identity == arrival.identity and found.mark.version >= least:
            if found.mark.version.epoch > least.epoch:
                raise OSError("its directory is newer than the order")
            is_unfinished = head and head.is_tree and _fits(head.held, arrival)
            if found.exists and not is_unfinished:
                return found.mark.version
        if head is None or not _fits(head.held, arrival):
            raise OSError("it does not have the copy that the cluster has recorded")
        durable_files.make_folder(path.parent, 0o755)
        if path.parent.stat().st_dev != store.path.stat().st_dev:
            raise OSError(f"{path.parent} and {store.path} are on different file systems")
        _make_tree(store)
        has_files = len(store.items()) > 1
        index.keep_only(layout, folder)
        version = Version(least.epoch, head.held.version.serial)
        with marks.locked():
            if directories.used(layout, [folder]):
                raise InUse("a pod still has an earlier directory of the volume")
            directories.set_aside(layout, path, name)
            WrittenVolumes(layout.volumes).replace(path, head.written_by)
            marks.write(folder, Mark(arrival.identity, version, is_resting=has_files))
            directories.move(store.tree, path)
        store.settle()
        return version


def drop(layout: Layout, name: str, held: Held, *, keeps: bool) -> None:
    """Remove a copy or set it aside, if it is still `held`."""
    store = Store(layout, messages.checked_name(name))
    with turns.taken(layout, "copies", [name]):
        if (head := store.head()) and head.held == held:
            if keeps:
                store.settle()
                set_aside(layout, store)
                store.settle()
            else:
                store.remove()


def set_aside(layout: Layout, store: Store) -> None:
    """Make a directory for the user from a settled copy, which is then no longer one."""
    _make_tree(store)
    directories.set_aside(layout, store.tree, store.name)


def _fits(held: Held, arrival: Arrival) -> bool:
    is_same = (held.identity, held.version.epoch) == (arrival.identity, arrival.version.epoch)
    return is_same and held.version >= arrival.version


def _make_tree(store: Store) -> None:
    head = store.head()
    assert head is not None
    if not head.is_tree:
        items = store.items()
        room.check(store.path, 0)
        store.write_head(head := replace(head, token=""))
        store.tree.mkdir(0o700)
        with contextlib.closing(Tree(store.tree)) as tree:
            for item in items:
                if item.file:
                    parent, name = tree.parent(item.entry.path)
                    os.link(f"{store.files}/{item.file}", name, dst_dir_fd=parent)
                else:
                    room.check(store.path, 0)
                    unpacking.create(tree, item.entry)
            for item in reversed(items):  # A directory's mode may close it.
                unpacking.describe(tree, item.entry)
                if item.attributes:
                    attributes.write(tree, item)
        durable_files.sync_file_system(store.path)
        store.write_head(replace(head, is_tree=True))
    remove_tree(store.files)
    durable_files.sync_folder(store.path)
