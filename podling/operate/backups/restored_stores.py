"""Creates the stores of a cluster from a saved snapshot."""

import dataclasses
from pathlib import Path

from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.store.offline import restore
from podling.controlplane.wal.disk import OsDisk

REVISION_BUMP = 1_000_000_000
"""Added to the revision on restore, so it exceeds any that clients saw (etcd, "Disaster
recovery").
"""


def create(folder: Path, cluster: Cluster, snapshot: Path) -> Cluster:
    """Restore each replica's store in `folder`, and return the cluster with the new IDs.

    Raises OfflineError.
    """
    urls = {replica.name: [replica.peer_url] for replica in cluster.replicas}
    replicas = []
    for replica in cluster.replicas:
        request = restore.RestoreRequest(
            snapshot,
            folder / replica.name,
            replica.name,
            cluster=urls,
            token=str(cluster.cluster_id),
            peer_urls=urls[replica.name],
            bump_revision=REVISION_BUMP,
            mark_compacted=True,
        )
        identity = restore.restore(OsDisk(), request).identity
        replicas.append(dataclasses.replace(replica, member_id=identity.member_id))
    return dataclasses.replace(cluster, cluster_id=identity.cluster_id, replicas=tuple(replicas))
