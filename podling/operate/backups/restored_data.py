"""The step of a restore that brings back the volumes and images."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.user_ids import user_namespace
from podling.controlplane.store.offline import current_keys
from podling.controlplane.wal.disk import OsDisk
from podling.kube.objects import own_volumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.backups import filling, restore_plan, saved_volumes
from podling.operate.backups.backup_files import Opened


def restore(
    layout: Layout, backup: Opened, cluster: Cluster, former: Cluster, say: Callable[[str], None]
) -> None:
    """Fill the volumes that are absent, and add the images. Raises LauncherError.

    The snapshot changes if nodes are absent, or if volumes move or have records of their copies.
    """
    held, keys = backup.contents, backup.keys()
    for failure in held.failures():
        say(f"warning: when this backup was made, {failure}")

    def path(folder: str) -> Path:
        is_mounted = cluster.shared_volumes and folder.startswith(own_volumes.SHARED)
        return (Path(cluster.shared_volumes) if is_mounted else layout.volumes) / folder

    plan = restore_plan.plan(
        (each for each in saved_volumes.find(keys.records, {}) if each.folder in held.volumes),
        [node.name for node in cluster.nodes],
        lambda folder: os.path.lexists(path(folder)),
        is_alone=not (cluster.machine and former.machine),
    )
    targets = {old: path(new) for old, new in plan.filled.items() if not os.path.lexists(path(new))}
    kept = [*plan.kept, *(held.volumes[old] for old in plan.filled.keys() - targets.keys())]
    if held.images:
        fill = partial(filling.fill_images, backup.plain, layout.image_store, held.images)
        user_namespace.call(layout, fill)
    if targets:
        for folder in targets:  # A mark there describes the files that the directory had before.
            VolumeMarks(layout.volumes).remove(plan.filled[folder])
        user_namespace.call(layout, partial(filling.fill_volumes, backup.plain, targets))
        say(f"restored these volumes: {', '.join(sorted(held.volumes[each] for each in targets))}")
    # A machine may join again, and without nodes, no pod could be replaced.
    absent = set() if former.machine or not cluster.nodes else {node.name for node in former.nodes}
    if absent := absent - {node.name for node in cluster.nodes}:
        say(f"left out these nodes, which this cluster lacks: {', '.join(sorted(absent))}")
    records = list(restore_plan.rewritten(keys.records, plan.moved, absent))
    if records != list(keys.records):
        backup.snapshot.unlink()
        current_keys.save(OsDisk(), backup.snapshot, keys._replace(records=records))
    if kept:
        say(f"kept these volumes as they are on this disk: {', '.join(sorted(kept))}")
    if plan.left:
        say(
            f"these volumes wait for their machines: {', '.join(sorted(plan.left))}. If one is "
            "lost, `podling status` says whether a copy is left. Otherwise join a machine under "
            "its name, and run there: podling volume restore NAMESPACE/CLAIM --from BACKUP"
        )
