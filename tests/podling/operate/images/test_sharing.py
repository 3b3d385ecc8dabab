"""Two agents with real sockets and stores, around one API server."""

import asyncio
import contextlib
import os
import shutil
import ssl
import threading
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.config.settings import STAND_INS_FIRST
from podling.cluster.errors import LauncherError
from podling.cluster.identity import credentials, tls
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import AGENT, MachineEntry
from podling.node.images import packed_names, references
from podling.node.images.image_policy import ImagePolicy, Rule, key_id
from podling.node.images.origins import Origin
from podling.node.images.shared_store import SharedStore
from podling.operate.agent.agent_server import AgentServer
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.reporter import Reporter
from podling.operate.images import sharing, stored_catalogue
from podling.operate.images.keeper import ImageKeeper
from podling.operate.images.transfer import Transfer
from podling.operate.machines import agent_client
from tests.node.images import signing
from tests.podling.cluster.state.sample import CLUSTER
from tests.podling.operate.images.stores import WEB, put
from tests.waiting import until

# The agent's port is fixed, so each test process takes addresses of its own.
MACHINES = tuple(
    Machine(name, str(IPv4Address(first) + os.getpid()), f"uid-{name}")
    for name, first in (("a", "127.128.0.0"), ("b", "127.192.0.0"))
)


class Host:
    def __init__(self, root, machine, client):
        self.layout, self.machine, self._client = Layout.at(root), machine, client
        self.store = SharedStore(self.layout.image_store)
        self.cluster = cluster_file.load(self.layout.cluster_file)

    @contextlib.asynccontextmanager
    async def running(self):
        layout, cluster, clock = self.layout, self.cluster, system_wall_clock
        monitor = ReplicaMonitor(layout, self.machine.uid, None, print)
        reporter = Reporter(layout, cluster, None, monitor, None, None, clock)
        keeper = ImageKeeper(layout, cluster, self._client, lambda: MACHINES, clock)
        async with contextlib.AsyncExitStack() as stack:
            for part in AgentServer(layout, self.machine.address, reporter, None, keeper), keeper:
                await part.start()
                stack.push_async_callback(part.stop)
            yield

    async def publish(self, *names):
        return await asyncio.get_running_loop().run_in_executor(
            None, sharing.publish, self.layout, names, 60
        )

    def content(self, name):
        found = self.store.find(name)
        return found and (found.layers[0] / "file").read_bytes()


@pytest.fixture(scope="module")
def folders(tmp_path_factory):
    folder = tmp_path_factory.mktemp("machines")
    for machine in MACHINES:
        layout = Layout.at(folder / machine.name)
        if machine != MACHINES[0]:
            shutil.copytree(folder / "a", layout.root)
        layout.create()
        entry = MachineEntry(machine.name, machine.address, machine.uid, False)
        cluster = replace(CLUSTER, machine=entry)
        cluster_file.save(cluster, layout.cluster_file)
        roster.save(Roster(cluster.cluster_id, MACHINES), layout)
        credentials.ensure(layout, cluster, system_wall_clock, print)
    return folder


@pytest.fixture
def hosts(folders, tmp_path, client, monkeypatch):
    monkeypatch.setattr(sharing, "REQUEST_SECONDS", 60)
    monkeypatch.setattr("podling.operate.images.transfer.CONNECT_SECONDS", 60)
    monkeypatch.setattr(sharing, "INTERVAL", 0.01)
    return [Host(shutil.copytree(folders / m.name, tmp_path / m.name), m, client) for m in MACHINES]


@pytest.fixture
async def both(hosts):
    async with hosts[0].running(), hosts[1].running():
        yield hosts


def test_a_single_machine_publishes_without_a_cluster(tmp_path):
    layout = Layout.at(tmp_path)
    name = put(SharedStore(layout.image_store), "", b"code")
    assert sharing.publish(layout, [name], 0) == ""


def test_a_pulled_image_cannot_be_published(tmp_path):
    layout = Layout.at(tmp_path)
    put(SharedStore(layout.image_store), WEB, b"private", pinned=False)
    with pytest.raises(LauncherError, match="no packed or loaded image"):
        sharing.publish(layout, [WEB], 0)


async def test_another_machine_has_a_published_image_and_gets_only_what_it_lacks(both):
    a, b = both
    environment = os.urandom(600_000)
    first = put(a.store, "", environment, b"one")
    assert await a.publish(first) == ""
    assert b.content(first) == b"one"
    second = put(a.store, "", environment, b"two")
    _, lowest, _ = a.store.blobs_of(a.store.find(second).manifest)
    a.store.blob(lowest.digest).unlink()
    assert await a.publish(second) == ""
    assert b.content(second) == b"two"


async def test_a_machine_that_was_off_catches_up(hosts):
    a, b = hosts
    name = put(a.store, "", b"code")
    async with a.running():
        assert "machine b does not answer" in await a.publish(name)
        async with b.running():
            await until(lambda: b.content(name))


async def test_packed_images_are_entered_by_themselves_but_earlier_loads_are_not(hosts, client):
    a, b = hosts
    put(a.store, WEB, b"loaded by an earlier release")
    name = put(a.store, "", b"code")
    async with a.running(), b.running():
        await until(lambda: b.content(name))
    assert [*(await stored_catalogue.read(client)).images] == [name]


async def test_a_copy_follows_the_tag_and_goes_when_it_is_withdrawn(both):
    a, b = both
    for content in b"one", b"two":
        assert await a.publish(put(a.store, WEB, content)) == ""
        assert b.content(WEB) == content
    shared = {WEB: a.store.find(WEB).manifest.digest}
    loop = asyncio.get_running_loop()
    assert await loop.run_in_executor(None, sharing.withdraw, b.layout, shared) == ""
    assert (a.content(WEB), b.content(WEB)) == (b"two", None)


@pytest.mark.parametrize("pinned", [True, False])
async def test_a_machine_keeps_what_it_has_loaded_or_pulled(both, pinned):
    a, b = both
    put(b.store, WEB, b"own", pinned=pinned)
    assert "its own image" in await a.publish(put(a.store, WEB, b"shared"))
    assert b.content(WEB) == b"own"


async def test_a_copy_counts_as_unsigned_whatever_its_source_has_verified(both):
    a, b = both
    key = signing.Key().pem
    signed, unsigned = (ImagePolicy((Rule("docker.io/library/web", k),)) for k in ((key,), ()))
    manifest = a.store.find(put(a.store, WEB, b"code")).manifest
    a.store.name(references.parse(WEB), manifest, pinned=True, origin=Origin(key_id(key)))
    assert await a.publish(WEB) == ""
    assert a.store.find(WEB, signed) and b.store.find(WEB, unsigned)
    assert not b.store.find(WEB, signed)
    assert not b.store.find(WEB, ImagePolicy((Rule("example.com"),)))


async def test_an_image_that_a_pod_pulls_over_a_shared_name_stays_private(both):
    a, b = both
    await a.publish(put(a.store, WEB, b"shared"))
    manifest = a.store.find(put(a.store, "private:1", b"secret", pinned=False)).manifest
    a.store.name(references.parse(WEB), manifest, origin=Origin(logins=("login",)))
    assert await a.publish(put(a.store, "", b"later")) == ""
    assert a.store.find(WEB).logins(WEB) == ("login",)
    assert b.content(WEB) == b"shared" and not b.store.has_blob(manifest.digest)


async def test_a_mapping_wins_whether_it_is_made_before_or_after(both):
    a, b = both
    assert await a.publish(put(a.store, WEB, b"shared")) == ""
    ImageTable(b.layout).add("web", ["true"])
    assert b.content(WEB) is None
    assert "has mapped that name" in await a.publish(WEB)
    assert b.content(WEB) is None


async def test_a_machine_that_prefers_stand_ins_keeps_them(hosts):
    a, b = hosts
    b.cluster = replace(b.cluster, stand_ins=STAND_INS_FIRST)
    async with a.running(), b.running():
        assert "--stand-ins first" in await a.publish(put(a.store, "postgres:16", b"real"))


async def test_only_root_takes_an_official_image_that_switches_users(both, monkeypatch):
    a, b = both
    name = put(a.store, "postgres:16", b"real")
    with monkeypatch.context() as ordinary:
        ordinary.setattr(os, "geteuid", lambda: 1000)
        assert "it runs the stand-in" in await a.publish(name)
        assert b.content(name) is None


async def test_a_packed_name_is_not_given_to_other_content(both):
    a, b = both
    name = packed_names.name("shop", "sha256:" + "0" * 64)
    assert "not that of its content" in await a.publish(put(a.store, name, b"code"))
    assert not b.store.held()


async def test_a_loaded_image_of_another_platform_is_not_copied(both):
    a, _ = both
    assert "is for linux/s390x" in await a.publish(put(a.store, WEB, b"", architecture="s390x"))


@pytest.mark.parametrize(
    ("damage", "reason"), [(lambda blob: blob[::-1], "has the digest"), (lambda _: b"", "not have")]
)
async def test_a_damaged_blob_gets_no_name(both, damage, reason):
    a, b = both
    put(a.store, WEB, b"code")
    _, layer = a.store.blobs_of(a.store.find(WEB).manifest)
    path = a.store.blob(layer.digest)
    path.write_bytes(damage(path.read_bytes()))
    assert reason in await a.publish(WEB)
    assert not b.store.held() and not b.store.has_blob(layer.digest)


async def test_a_full_disk_is_reported_and_the_next_attempt_succeeds(both, monkeypatch):
    a, b = both
    put(a.store, WEB, b"code")
    with monkeypatch.context() as full:
        full.setattr(room, "FREE_BYTES", 2**62)
        assert "no space left" in await a.publish(WEB)
    assert not b.store.held()
    assert await a.publish(WEB) == ""


async def fetch(a, b, manifest, status, body):
    """Let b fetch an image from a server at a's address that gives this response."""

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 %b\r\nContent-Length: %d\r\n\r\n%b" % (status, manifest.size, body))
        writer.close()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(a.layout.certificate(AGENT), a.layout.key(AGENT))
    transfer = Transfer(b.store, tls.client_context(b.layout, AGENT), threading.Event())
    async with await asyncio.start_server(respond, a.machine.address, AGENT_PORT, ssl=context):
        await asyncio.get_running_loop().run_in_executor(
            None, transfer.fetch, WEB, manifest, [a.machine]
        )


async def test_a_cut_transfer_leaves_nothing(hosts):
    a, b = hosts
    manifest = a.store.find(put(a.store, WEB, b"code")).manifest
    with pytest.raises(OSError, match="a: the transfer was cut"):
        await fetch(a, b, manifest, b"200 OK", b"{")
    assert not b.store.held() and not [*b.store.folder.glob("blobs/sha256/*")]


async def test_an_error_is_not_taken_for_a_blob_of_the_same_size(hosts):
    a, b = hosts
    manifest = a.store.find(put(a.store, WEB, b"code")).manifest
    with pytest.raises(OSError, match="a: it does not have it"):
        await fetch(a, b, manifest, b"404 Not Found", bytes(manifest.size))


async def test_only_machines_get_blobs_and_only_those_of_shared_images(both):
    a, _ = both
    put(a.store, "private:1", b"secret", pinned=False)
    await a.publish(put(a.store, WEB, b"shared"))
    shared, private = (a.store.find(name).manifest.digest for name in (WEB, "private:1"))
    for identity, request, reason in [
        (AGENT, f"GET /v1/images/{private}/{private}", "no such image"),
        (AGENT, f"GET /v1/images/{shared}/{private}", "no such image"),
        ("node-1", f"GET /v1/images/{shared}/{shared}", "requires a certificate"),
        (AGENT, "POST /v1/images", "system:masters"),
        (credentials.KUBELET_CLIENT, "DELETE /v1/images", "administrator's certificate"),
    ]:
        async with agent_client.session(a.layout, identity) as session:
            with pytest.raises(agent_client.AgentError, match=reason):
                await agent_client.call(session, a.machine, request, answer=object, timeout=60)
