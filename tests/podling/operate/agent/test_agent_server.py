"""Whom a machine's agent refuses, and when its word proves that a node is dead."""

import contextlib
import io
import os
import shutil
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import credentials
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import AGENT, MachineEntry
from podling.controlplane.controllers.fencing import Liveness
from podling.launcher.forking import process_lock
from podling.operate.agent.agent_server import AgentServer
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.reporter import Reporter
from podling.operate.machines import agent_client
from podling.operate.volumes import backup_stream
from podling.programs.replica import node_liveness
from tests.podling.cluster.state.sample import CLUSTER

# The agent's port is fixed, so each test process takes an address of its own.
MACHINE = Machine("b", str(IPv4Address("127.128.0.0") + os.getpid()), "uid")
JOINED = replace(CLUSTER, machine=MachineEntry("b", MACHINE.address, "uid", False), hollow_nodes=1)
FOR_ADMINISTRATORS = "GET node/dead, POST dial, DELETE machines/b, PUT volumes, DELETE volumes"
KEYS = "GET encryption, PUT encryption"


@pytest.fixture(scope="module")
def layout(tmp_path_factory):
    layout = Layout.at(tmp_path_factory.mktemp("b"))
    layout.create()
    cluster_file.save(JOINED, layout.cluster_file)
    roster.save(Roster(JOINED.cluster_id, (MACHINE,)), layout)
    credentials.ensure(layout, JOINED, system_wall_clock, print)
    return layout


@contextlib.asynccontextmanager
async def agent(layout):
    async with agent_client.session(layout, AGENT) as session:
        monitor = ReplicaMonitor(layout, MACHINE.uid, session, print)
        reporter = Reporter(layout, JOINED, session, monitor, None, None, system_wall_clock)
        server = AgentServer(layout, MACHINE.address, reporter, None)
        await server.start()
        try:
            yield monitor
        finally:
            await server.stop()


async def assert_refused(layout, identity, requests, reason):
    async with agent_client.session(layout, identity) as session:
        for each in requests.split(", "):
            request = each.replace(" ", " /v1/")
            with pytest.raises(agent_client.AgentError, match=reason):
                await agent_client.call(session, MACHINE, request, answer=object, timeout=60)


@pytest.mark.parametrize(
    ("identity", "requests", "reason"),
    [
        (
            "node-1",
            f"GET report, POST certificates, POST rest, {FOR_ADMINISTRATORS}",
            "requires a certificate",
        ),
        (AGENT, f"{FOR_ADMINISTRATORS}, {KEYS}", "a certificate of system:masters"),
        (credentials.KUBELET_CLIENT, KEYS, "the administrator's certificate"),
    ],
)
async def test_each_request_needs_the_right_certificate(layout, identity, requests, reason):
    async with agent(layout):
        await assert_refused(layout, identity, requests, reason)


async def test_the_administrator_of_a_removed_machine_is_refused(layout):
    async with agent(layout) as monitor:
        monitor.roster = Roster(JOINED.cluster_id, ())
        await assert_refused(layout, ADMIN, "GET node/dead", "not in the cluster's roster")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("query", "why"), [("", "another release of Podling"), ("?format=4", "directory is missing")]
)
async def test_a_backup_by_an_older_release_is_told_why_it_gets_no_volume(layout, query, why):
    folder = "local.podling.io/node-b/data"
    url = f"https://{MACHINE.address}:{AGENT_PORT}/v1/captures{query}"
    async with agent(layout), agent_client.session(layout, ADMIN) as session:
        response = await session.post(url, json={folder: 1})
        stream = backup_stream.decode(io.BytesIO(await response.read()).read)
    (failed,) = (each for each in stream if each != backup_stream.Working())
    assert failed.folder == folder and why in failed.reason


async def test_only_the_word_of_its_agent_proves_another_machine_dead(
    layout, tmp_path, monkeypatch
):
    monkeypatch.setattr(node_liveness, "TIMEOUT", 60)
    asking = Layout.at(shutil.copytree(layout.root, tmp_path / "a"))
    async with agent(layout):
        with os.fdopen(process_lock.hold(layout.lock("node-1"))):
            assert await node_liveness.check(asking, MACHINE.node_name) is Liveness.MAY_RUN
        assert await node_liveness.check(asking, MACHINE.node_name) is Liveness.DEAD
    assert await node_liveness.check(asking, MACHINE.node_name) is Liveness.MAY_RUN


@pytest.mark.parametrize(
    ("node", "process"), [("node-1", "node-1"), ("hollow-1", JOINED.hollow_process)]
)
async def test_a_node_of_the_same_machine_needs_no_agent(layout, node, process):
    with os.fdopen(process_lock.hold(layout.lock(process))):
        assert await node_liveness.check(layout, node) is Liveness.MAY_RUN
    assert await node_liveness.check(layout, node) is Liveness.DEAD
    assert await node_liveness.check(layout, "made-up") is Liveness.UNMANAGED
