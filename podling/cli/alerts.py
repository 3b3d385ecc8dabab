"""The program that a fork server starts to send alerts. See `alert_process.start`."""

import asyncio
import logging
import os
import socket
import sys
from pathlib import Path

from podling.cli.running.status import examine
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.forking import fork_client
from podling.operate.alerts import delivery
from podling.operate.alerts.records import Records
from podling.operate.alerts.watcher import Watcher, WatcherIdentity


def main(layout: Layout) -> None:
    logging.basicConfig(format="%(asctime)s alerts: %(message)s")
    cluster, parent = cluster_file.load(layout.cluster_file), os.getppid()

    def is_wanted() -> bool:
        """Return False once the cluster is gone, or a new fork server has started its own alert
        process.
        """
        fork_server = ClusterProcesses(layout).pid(fork_client.NAME)
        return layout.cluster_file.exists() and fork_server in (parent, None)

    identity = WatcherIdentity(
        cluster.machine.name if cluster.machine else socket.gethostname(),
        str(cluster.cluster_id),
        {each.name for each in cluster.replicas} if cluster.machine else None,
    )
    api = Records(lambda: AdminClient.of(layout))
    watcher = Watcher(layout, identity, api, lambda: examine(layout).alerts, delivery.call)
    asyncio.run(watcher.run(is_wanted))


if __name__ == "__main__":
    main(Layout.at(Path(sys.argv[1])))
