"""Moves a cluster whose addresses are taken to free ones, with its objects and volumes.

Objects contain addresses that the API never changes, such as cluster IPs and the pod ranges of
Nodes. So the stores are rewritten while they are stopped, and restored beside the old ones.
`launcher.new_addresses` then puts them in place.
"""

import dataclasses
import random
from collections.abc import Callable
from pathlib import Path

from podling.aiokit.files.file_trees import is_mount_point, remove_tree
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.store.offline import current_keys
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import DataDirectoryError
from podling.launcher import new_addresses
from podling.operate.backups import restored_stores, stopped_stores
from podling.operate.backups.renumbering import Renumbering

NAMED_MAX = 10


def relocate(layout: Layout, rng: random.Random, say: Callable[[str], None]) -> None:
    """Move a stopped cluster, under its command lock. Raises LauncherError, and then has not."""
    cluster = cluster_file.load(layout.cluster_file)
    stores = [layout.data(each.name) for each in cluster.stores]
    if not addresses.can_move(cluster) or any(s.is_symlink() or is_mount_point(s) for s in stores):
        raise LauncherError(f"this cluster cannot move in place: {addresses.MOVE_BY_BACKUP}")
    moved, listener = addresses.elsewhere(cluster, rng)
    prepared = layout.new_addresses
    remove_tree(prepared)
    with listener:
        prepared.mkdir(0o700)
        try:
            if moved.stores != cluster.stores and any(map(Path.exists, stores)):
                snapshot = prepared / "snapshot"
                stopped_stores.save(layout, cluster, snapshot, say)
                renumber(snapshot, cluster, moved, say)
                moved = restored_stores.create(prepared, moved, snapshot)
                moved = dataclasses.replace(moved, established=False)  # The stores have no logs.
        except (LauncherError, OfflineError, DataDirectoryError, OSError) as error:
            remove_tree(prepared)
            raise LauncherError(f"the cluster has not moved: {error}") from None
        cluster_file.save(_with_settings(moved, cluster), prepared / layout.cluster_file.name)
        new_addresses.adopt(layout, say)


def relocate_backup(
    snapshot: Path, former: Cluster, rng: random.Random, say: Callable[[str], None]
) -> Cluster:
    """Move an extracted backup, and return its cluster. Raises LauncherError."""
    moved, listener = addresses.elsewhere(former, rng)
    with listener:
        try:
            renumber(snapshot, former, moved, say)
        except OfflineError as error:
            raise LauncherError(f"the backup cannot be restored: {error}") from None
    return _with_settings(moved, former)


def renumber(snapshot: Path, old: Cluster, new: Cluster, say: Callable[[str], None]) -> None:
    """Rewrite a saved snapshot for the new network. Raises LauncherError and OfflineError."""
    if old.network == new.network:
        return
    step, keys = Renumbering(old.network, new.network), current_keys.load(OsDisk(), snapshot)
    records = step.records(keys.records)
    snapshot.unlink()
    current_keys.save(OsDisk(), snapshot, keys._replace(records=records))
    if names := list(step.mentions(records)):
        more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
        say(
            f"warning: these objects name addresses in {old.network}, which you need to change to "
            f"{new.network}: {', '.join(names[:NAMED_MAX])}{more}"
        )


def _with_settings(moved: Cluster, old: Cluster) -> Cluster:
    step = Renumbering(old.network, moved.network)
    return dataclasses.replace(
        moved,
        load_balancer_pool=step.address(old.load_balancer_pool),
        allow_from=",".join(map(step.address, old.allow_from.split(","))),
    )
