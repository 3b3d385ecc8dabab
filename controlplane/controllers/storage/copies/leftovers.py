"""Decides which of a machine's copies and directories are no longer needed. Pure.

The PersistentVolumes must have been read after the machine reported on its disk. Files are deleted
only if newer data is known to replace them, or if their volume was deleted. In any doubt, they are
kept for the user in the `set-aside` directory.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from podling.controlplane.controllers.storage.copies import databases
from podling.controlplane.controllers.storage.copies.disks import Disk, Replica
from podling.kube.objects import own_volumes, volume_state
from podling.kube.objects.database_roles import StandbyMark
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Mark, VolumeRecord


@dataclass(frozen=True, slots=True)
class Leftover:
    """A copy or a volume directory that its machine no longer needs."""

    name: str
    """The name of a copy's PersistentVolume, or the path of a directory."""
    found: Replica | Mark
    sets_aside: bool
    """Whether the files are kept for the user in the `set-aside` directory, instead of being
    deleted.
    """


def find(
    node: str, disk: Disk, volumes: Mapping[str, Object], cluster: int, members: Collection[str]
) -> Iterator[Leftover]:
    """Yield the copies and directories that a node no longer needs.

    `volumes` has all PersistentVolumes by name.
    """
    for name, replica in disk.copies.items():
        record = volume_state.of(volumes.get(name, {}))
        if name not in volumes:  # A restored cluster may lack a volume that nobody has deleted.
            yield Leftover(name, replica, sets_aside=replica.cluster != cluster)
        elif record is None or record.identity != replica.identity:
            # After a restore, it may be all that is left of a machine that has not joined.
            if volume_state.owner(volumes[name]) in (*members, ""):
                yield Leftover(name, replica, sets_aside=True)
        elif _is_superseded(node, replica, record) or databases.needs_no_copy(volumes[name]):
            yield Leftover(name, replica, sets_aside=False)
    for folder, owned in disk.owned.items():
        volume, mark = volumes.get(folder.rpartition("/")[2], {}), owned.directory.mark
        if mark is None or owned.is_used or databases.has_standby_on(node, volume):
            continue
        if standby := StandbyMark.read(mark):
            yield from _standby(folder, standby, volume, cluster)
        elif not volume_state.owner(volume):  # Its policy may have been Retain.
            if not owned.directory.exists:
                yield Leftover(folder, mark, sets_aside=True)
        elif own_volumes.folder(volume["spec"]["csi"]) != folder:
            yield from _former(node, folder, mark, volume)


def _is_superseded(node: str, replica: Replica, record: VolumeRecord) -> bool:
    has_better = bool(record.holder or (record.handed_over and not record.is_copied))
    is_needed = node in (record.holder, record.target)
    return has_better and not is_needed and replica.version < record.version


def _standby(folder: str, found: StandbyMark, volume: Object, cluster: int) -> Iterator[Leftover]:
    if (fate := databases.fate(found, volume, cluster)) is not databases.Fate.KEEP:
        yield Leftover(folder, found.mark, sets_aside=fate is databases.Fate.SET_ASIDE)


def _former(node: str, folder: str, mark: Mark, volume: Object) -> Iterator[Leftover]:
    record = volume_state.of(volume)
    if record is not None and record.target == node:
        return
    if record is None or (mark.identity, mark.version) != (record.identity, record.handed_over):
        yield Leftover(folder, mark, sets_aside=True)
    elif record.holder or (record.tried and record.refused == node) or not record.is_copied:
        # Until then, it is the volume's only spare, and the base of its next copy.
        yield Leftover(folder, mark, sets_aside=False)
