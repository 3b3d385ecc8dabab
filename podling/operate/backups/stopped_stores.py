"""Reads a stopped cluster's state from its intact replicas, unless they could lack a write."""

from collections.abc import Callable
from pathlib import Path

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.store.offline import replay
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.wal import log_reader, successor
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import DataDirectoryError
from podling.controlplane.wal.position_file import Position, PositionFile
from podling.controlplane.wal.segments import Identity


class MajorityDamaged(OfflineError):
    """The intact replicas may lack acknowledged writes, which the damaged files may still hold."""


def save(layout: Layout, cluster: Cluster, path: Path, say: Callable[[str], None]) -> None:
    """Save a snapshot. Raises OfflineError and DataDirectoryError."""
    stores = [layout.data(each.name) for each in cluster.replicas]
    older = [
        layout.data(each.name) for each in cluster.replicas if has_older_log(layout, cluster, each)
    ]
    skipped = replay.save(OsDisk(), stores, path, skip_damaged=True)
    lacking = [each for each in stores if each in skipped or each in older]
    if not lacking:
        return
    problem = f"the data of {', '.join(each.name for each in lacking)} is unusable"
    if older == stores:
        say("warning: every log here is older than one that was written, so it lacks later writes")
        return
    # An acknowledged write is on a majority, so it survives if the damaged ones are no majority.
    if 2 * len(lacking) <= len(stores):
        say(f"warning: {problem}; the other replicas have every acknowledged write")
        return
    problem += "; that is a majority, so the backup may lack the latest acknowledged writes"
    # A purge often follows a backup, and must not delete the only traces of those writes.
    if left := [str(each) for each in lacking if each.exists()]:
        raise MajorityDamaged(
            f"{problem}. Nothing was saved. To accept that loss, move {' and '.join(left)} out of "
            "the cluster's directory, which keeps the damaged files, and run this again"
        )
    say(f"warning: {problem}")


def has_older_log(layout: Layout, cluster: Cluster, entry: ReplicaEntry) -> bool:
    """Return whether a replica's log is valid, but ends before what the replica has written."""
    disk, directory, path = OsDisk(), layout.data(entry.name), layout.log_position(entry.name)
    identity = Identity(cluster.cluster_id, successor.current_id(disk, directory, entry.member_id))
    try:
        reached = PositionFile(disk, path, identity, path.parent.stat().st_ino).read()
        if reached is None:
            return False
        contents = log_reader.read_log(disk, directory / "wal", identity)
    except DataDirectoryError, OSError:
        return False
    return bool(contents.segments) and reached.is_beyond(
        identity, Position(contents.segments[-1].sequence, contents.end)
    )
