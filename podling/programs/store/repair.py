"""The settings with which a cluster's replica repairs itself, and the case in which it must not."""

import logging
from collections.abc import Sequence

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.raft.quorum import majority
from podling.controlplane.replica.config import RepairConfig
from podling.operate.backups.stopped_stores import has_older_log

log = logging.getLogger(__name__)


def config(layout: Layout, cluster: Cluster, entry: ReplicaEntry) -> RepairConfig:
    position_file = layout.log_position(entry.name)
    place = position_file.parent.stat().st_ino
    if cluster.machine is None and not _have_quorum(layout, cluster.replicas):
        return RepairConfig(
            position_file, place, cluster.established, system_wall_clock, patience=0
        )
    return RepairConfig(position_file, place, cluster.established, system_wall_clock)


def _have_quorum(layout: Layout, replicas: Sequence[ReplicaEntry]) -> bool:
    """Whether enough replicas have a log for waiting for them to be of any use."""
    with_log = sum(any((layout.data(each.name) / "wal").glob("*.wal")) for each in replicas)
    return with_log >= majority(len(replicas))


def accepts_older_log(layout: Layout, cluster: Cluster, entry: ReplicaEntry) -> bool:
    """Return whether a replica with an older log may start, because no replica has a newer one.

    That is so when the data of a whole cluster on one machine was put back from a copy. The first
    replica to notice removes the position files of all.
    """
    if cluster.machine is not None:
        return False
    if all(has_older_log(layout, cluster, each) for each in cluster.replicas):
        log.warning("the logs of all replicas are older ones, so the cluster continues from those")
        for each in cluster.replicas:
            layout.log_position(each.name).unlink(missing_ok=True)
    return not layout.log_position(entry.name).exists()
