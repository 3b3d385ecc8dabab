"""What the agents of two machines tell each other, over their real servers."""

import asyncio
import contextlib
import os
from dataclasses import asdict, replace

import pytest
from aiohttp import web

from podling import __version__
from podling.cluster.identity import certificates, secret_keys
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.layout import ADMIN
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import PATHS_SOCKET, Hello, Report
from podling.cluster.machines.roster import Roster
from podling.cluster.network.addresses import AGENT_PORT, API_PORT, GRPC_PORT
from podling.cluster.state.cluster_file import AGENT
from podling.kube.objects import own_volumes
from podling.launcher.forking import process_lock
from podling.operate.agent.agent_server import AgentServer
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.reporter import Reporter
from podling.operate.machines import agent_client
from podling.operate.volumes.agent.remote_volumes import RemoteVolumes
from podling.tools.simulate.api_server import report_death
from tests.podling.cluster.served import (
    Server,
    closed_port,
    machines,
    roster_config_map,
    server_tls,
)
from tests.waiting import until


@pytest.fixture
async def session(served):
    served.join()
    async with agent_client.session(served.layout, ADMIN) as session:
        yield session


@pytest.fixture
async def monitor(served, session):
    monitor = ReplicaMonitor(served.layout, "uid-a", session, report_death)
    yield monitor
    await monitor.stop()


@pytest.fixture
async def reporter(served, session, monitor):
    """That of the first machine, whose agent runs."""
    reporter = Reporter(served.layout, served.cluster, session, monitor, None, None, lambda: 1000.0)
    server = AgentServer(served.layout, machines()[0].address, reporter, None)
    await server.start()
    yield reporter
    await server.stop()


async def ask(session, request, body=None, answer=object):
    return await agent_client.call(session, machines()[0], request, body, answer=answer, timeout=60)


async def test_a_report_has_the_state_of_the_machines_own_parts(served, session, monitor, reporter):
    monitor.serving = set(machines()[:2])
    served.layout.backup_schedule.write_text("{")
    with os.fdopen(process_lock.hold(served.layout.lock("replica-1"))):
        report = await ask(session, "GET /v1/report", answer=Report)
    assert (report.version, report.store, report.cluster_version) == (__version__, "", 0)
    assert report.stopped == ("replica-1-store", "machine", "node-1-shim", "node-1")
    assert report.serving == ("a", "b") and report.backup_overdue
    assert report.certificates_expire == certificates.validity(served.layout.certificate(AGENT))[1]
    assert report.shim_protocol and report.disk_free
    assert AGENT_PORT not in report.unbound_ports and 2380 not in report.unbound_ports
    assert not (report.links or report.paused or report.pod_paths or report.firewall)


@pytest.fixture
async def answers(served, monitor):
    """The answers of the agents of b and c, by address and path. Their other ports are closed.

    They run on the test's loop, because a thread could miss the two seconds that a link gets.
    """

    async def answer(request):
        await request.read()
        status, body = answers.get((request.url.host, request.path), (404, {}))
        return web.json_response(body, status=status)

    answers = {}
    a, *others = (replace(each, role="replica") for each in machines())
    monitor.roster = Roster(7, (a, *others))
    runner = web.ServerRunner(web.Server(answer))
    await runner.setup()
    with contextlib.ExitStack() as stack:
        for machine in others:
            await web.TCPSite(runner, machine.address, AGENT_PORT, ssl_context=server_tls()).start()
            for port in (API_PORT, GRPC_PORT):
                stack.enter_context(closed_port(machine.address, port))
        yield answers
    await runner.cleanup()


async def test_links_show_clocks_closed_ports_and_lost_packets(
    served, reporter, answers, monkeypatch
):
    def answer_paths(_, writer):
        writer.write(b'{"pod_paths": {"node-b": "blocked"}, "taken_ports": ["80"]}')
        writer.close()

    _, b, c = reporter.monitor.roster.machines
    hello = asdict(Hello("", 1090.0, has_store=True))
    answers[b.address, "/v1/hello"] = answers[c.address, "/v1/hello"] = 200, hello
    answers[b.address, "/v1/echo"] = 200, ""
    monkeypatch.chdir(served.layout.root)
    async with await asyncio.start_unix_server(answer_paths, served.layout.socket(PATHS_SOCKET)):
        report = await reporter.report(with_links=True)
    assert (report.pod_paths, report.taken_ports) == ({"node-b": "blocked"}, ("80",))
    assert list(report.links) == ["b", "c"]
    link = report.links["b"]
    assert (link.round_trip, link.clock_offset, link.error) == (0, 90, "")
    assert link.closed_ports == (API_PORT, GRPC_PORT)
    assert not link.loses_large_packets and report.links["c"].loses_large_packets
    answers[c.address, "/v1/hello"] = 503, {"message": "starting"}
    assert (await reporter.report(with_links=True)).links["c"].error == "starting"
    assert await reporter.closed_ports(b) == list(link.closed_ports)


async def test_only_a_machine_that_was_removed_is_told_to_stop(served, session, monitor, reporter):
    authority = served.layout.certificate("ca").read_text()
    assert reporter.hello(set()) == Hello(authority, 1000.0, has_store=True)
    assert (await ask(session, "GET /v1/hello", answer=Hello)).cluster_id == 7
    monitor.roster = monitor.roster.revoking("uid-b")
    assert reporter.hello({MACHINE_UID + "uid-b"}).removed_from == 7
    assert not reporter.hello({MACHINE_UID + "just-joined"}).removed_from


async def test_an_agent_changes_its_keys_but_admits_nobody_without_a_replica(
    served, session, reporter
):
    text = secret_keys.first_file()
    assert await ask(session, "PUT /v1/encryption", {"expected": "", "text": text}) == text
    assert await ask(session, "GET /v1/encryption") == served.layout.encryption.read_text()
    assert await ask(session, "POST /v1/echo", "there and back") == "there and back"
    joining = {"token": "", "machine": asdict(machines()[2]), "version": __version__}
    refusals = [
        ("PUT /v1/encryption", {"text": secret_keys.first_file()}, "another rotation"),
        ("POST /v1/preflight", joining, "is only a node"),
        ("DELETE /v1/machines/c", None, "is only a node"),
        ("POST /v1/dial", {}, "missing required field"),
        ("POST /v1/echo", "x" * 70_000, "does not answer"),
    ]
    for request, body, reason in refusals:
        with pytest.raises(agent_client.AgentError, match=reason):
            await ask(session, request, body)


async def test_a_volume_is_made_and_removed_by_the_machine_that_has_its_node(served, reporter):
    volumes = RemoteVolumes(served.layout, shared=False)
    local = {"driver": own_volumes.LOCAL, "volumeHandle": "node-a/pvc-1"}
    shared = {"driver": own_volumes.SHARED, "volumeHandle": "pvc-2"}
    for csi, maker in (local, volumes), (shared, RemoteVolumes(served.layout, shared=True)):
        folder = served.layout.volumes / own_volumes.folder(csi)
        await maker.make(csi)
        assert folder.is_dir()
        await maker.remove(csi)
        assert not folder.exists()
    with pytest.raises(OSError, match="share no directory"):
        await volumes.make(shared)
    homeless = local | {"volumeHandle": "node-gone/pvc-1"}
    with pytest.raises(OSError, match="no machine of the cluster has the node"):
        await volumes.make(homeless)
    await volumes.remove(homeless)


@pytest.fixture
def replica(served, session):
    """The API server of the first machine, which is then the only replica."""
    roster.save(Roster(7, machines()[:1]), served.layout)
    served.servers["api"] = Server(machines()[0].address, API_PORT)
    return served.servers["api"]


def publish(replica, content, version):
    stored = roster_config_map(content)
    stored["metadata"]["resourceVersion"] = version
    replica.answers[f"GET {roster.PATH}"] = 200, stored


async def test_the_roster_is_followed_but_not_backward_nor_into_another_cluster(
    served, replica, monitor
):
    a, _, c = machines()
    publish(replica, Roster(7, (a, c)), "10")
    await monitor.start()
    await until(lambda: monitor.serving == {a}, "the replica serves")
    assert monitor.roster == roster.load(served.layout) == Roster(7, (a, c))
    monitor.update(Roster(7, (a,), revoked=("uid-c",)), "10")
    assert monitor.roster.find("uid-c") and not monitor.needs_repair
    publish(replica, Roster(8, (a,)), "11")
    await until(lambda: not monitor.serving, "the replica of another cluster does not count")
    assert monitor.roster == Roster(7, (a, c))


async def test_a_machine_that_the_api_refuses_learns_of_its_removal(served, replica, monitor):
    replica.answers[f"GET {roster.PATH}"] = 401, {}
    hello = Hello("", 0, has_store=True, removed_from=7)
    served.agent(machines()[0]).answers["GET /v1/hello"] = 200, asdict(hello)
    await monitor.start()
    await until(lambda: roster.load(served.layout).revoked == ("uid-a",), "the removal is saved")
    assert not monitor.serving
