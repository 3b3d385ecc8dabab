"""Which certificates a machine's servers accept."""

import asyncio
from dataclasses import replace

from podling.aiokit.concurrency.components import Shutdown
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.state import cluster_file
from tests.podling.cluster.state.sample import CLUSTER


async def test_a_machine_is_admitted_only_while_the_roster_has_it(tmp_path):
    layout, changed = Layout.at(tmp_path), asyncio.Event()
    roster.save(Roster(1, (Machine("vm1", "192.0.2.1", "old"),)), layout)
    watch = RosterWatch(layout, Shutdown().fail)
    refused = watch.revoked_groups
    groups = MACHINE_UID + "old", MACHINE_UID + "new", "system:nodes"
    await watch.start()
    try:
        assert [each in refused for each in groups] == [False, True, False]
        watch.subscribers.append(changed.set)
        roster.save(Roster(1, (Machine("vm1", "192.0.2.1", "new"),)), layout)
        await asyncio.wait_for(changed.wait(), 60)
        assert [each in refused for each in groups] == [True, False, False]
    finally:
        await watch.stop()


async def test_the_replicas_of_one_machine_are_followed_in_its_settings(tmp_path):
    layout, changed = Layout.at(tmp_path), asyncio.Event()
    cluster_file.save(CLUSTER, layout.cluster_file)
    grown = (*CLUSTER.replicas, replace(CLUSTER.replicas[0], name="replica-2"))
    watch = RosterWatch(layout, Shutdown().fail)
    await watch.start()
    try:
        layout.cluster_file.write_text("damaged")
        watch.read_settings()
        assert watch.replicas == {"replica-1"}
        watch.subscribers.append(changed.set)
        cluster_file.save(replace(CLUSTER, replicas=grown), layout.cluster_file)
        await asyncio.wait_for(changed.wait(), 60)
        assert (watch.api_servers, watch.replicas) == (grown, {"replica-1", "replica-2"})
    finally:
        await watch.stop()
