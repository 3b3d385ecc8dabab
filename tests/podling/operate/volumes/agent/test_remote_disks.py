"""Copies of volumes between real agents."""

import asyncio
import contextlib
import os
import re
import shutil
import socket
import ssl
import sys
from pathlib import Path

import msgspec
import pytest
from aiohttp import web

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.web.web_server import WebServer
from podling.cluster.identity.credentials import KUBELET_CLIENT
from podling.cluster.layout import ADMIN
from podling.cluster.machines import roster
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state.cluster_file import AGENT
from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    DiskError,
    HolderError,
    InUse,
)
from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.node.runtime.shim import process_table
from podling.operate.machines import agent_client
from podling.operate.volumes import records
from podling.operate.volumes.agent import remote_disks
from podling.operate.volumes.changes import Resize, Start
from podling.operate.volumes.replication import locks
from podling.operate.volumes.replication.messages import Reply, Ticket
from tests.contract.disks import (
    A,
    B,
    C,
    DisksContract,
    adopted,
    at,
    copied,
    followed,
    order,
    until_unfollowed,
)
from tests.podling.operate.volumes.agent import disk_rig
from tests.podling.operate.volumes.agent.disk_rig import MACHINES
from tests.podling.operate.volumes.families import running
from tests.waiting import until

HOLDER = f"https://{MACHINES[1].address}:{AGENT_PORT}/v1"


@pytest.fixture(scope="module")
def prepared(tmp_path_factory):
    disk_rig.prepare(top := tmp_path_factory.mktemp("machines"))
    return top


@pytest.fixture
async def rig(prepared, tmp_path):
    async with disk_rig.AgentRig(shutil.copytree(prepared, tmp_path / "machines")) as rig:
        yield rig


@pytest.mark.ci
class TestRemoteDisks(DisksContract):
    pass


def senders(rig):
    root = str(rig.layouts[A].root).encode()
    found = []
    for pid in process_table.descendants(os.getpid()):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb") as command:
            found += [pid] if root in command.read() else []
    return found


@contextlib.asynccontextmanager
async def announced(rig):
    """Yield the address at which the holder waits for changes, and its response."""
    async with (
        agent_client.session(rig.layouts[C], ADMIN) as session,
        session.post(f"{HOLDER}/disk/receive", data=msgspec.json.encode(order())) as response,
    ):
        ticket = (await reply(response, Ticket)).result
        yield f"{HOLDER}/copies/{ticket.token}", response


async def reply(response, answer):
    while (line := await response.content.readline()) == b"\n":
        pass
    return msgspec.json.decode(line, type=Reply[answer])


async def status(rig, node, identity, method, url, data=b""):
    async with (
        agent_client.session(rig.layouts[node], identity) as session,
        session.request(method, url, data=data) as response,
    ):
        return response.status


@pytest.mark.ci
async def test_copies_of_a_volume_in_use_share_one_sender_process_that_ends_with_the_agent(rig):
    await adopted(rig)
    script = "import itertools, os\nfor n in itertools.count(): os.utime('file'); n or print()"
    with (
        running(sys.executable, "-uc", script, cwd=rig.path(at(A))) as process,
        rig.pod(at(A), process.pid),
    ):
        first = await copied(rig)
        [sender] = senders(rig)
        assert await copied(rig) > first
        assert senders(rig) == [sender]
        assert process_table.stat(process.pid).state != "T"
        rig.layouts[A].lock(A).unlink()  # Its process counts even without the node process.
        with pytest.raises(InUse):
            await copied(rig, closed=1)
    await rig.stop(A)
    assert not senders(rig)


@pytest.mark.ci
async def test_a_copy_waits_for_its_directory_s_lock_and_can_be_cancelled_meanwhile(rig):
    await adopted(rig)
    with locks.acquired(rig.layouts[A], "directories", ["v"]):
        async with TaskSet("test") as tasks:
            tasks.spawn(copied(rig), name="copy")
            waiting = (
                rf"-> FLOCK .*:{(rig.layouts[A].root / 'run/volume-directories/v').stat().st_ino} "
            )
            await until(lambda: re.search(waiting, Path("/proc/locks").read_text()))
    await rig.disks.arrive(B, Arrival(at(B), "id", await copied(rig)))


async def test_only_the_administrator_may_request_a_copy_and_only_the_named_machine_may_send_it(
    rig,
):
    for identity in (AGENT, KUBELET_CLIENT):
        assert await status(rig, A, identity, "POST", f"{HOLDER}/disk/receive") == 403
    assert await status(rig, A, AGENT, "POST", f"{HOLDER}/disk") == 403
    assert await status(rig, A, AGENT, "PUT", f"{HOLDER}/copies/unannounced") == 403
    async with announced(rig) as (url, _):
        assert await status(rig, C, AGENT, "PUT", url) == 403
        assert await status(rig, C, AGENT, "GET", url) == 403
        assert await status(rig, A, "node-1", "PUT", url) == 403
        assert [await status(rig, A, AGENT, "PUT", url) for _ in range(2)] == [200, 403]


@pytest.mark.ci
async def test_an_interrupted_transfer_keeps_the_earlier_copy(rig):
    await adopted(rig)
    version, staged = await copied(rig), rig.layouts[B].volumes / ".copies.1/v/files-2/1"

    async def beginning():
        yield records.encode(Start(0, "")) + records.encode(Resize(0, 1, 5))
        await asyncio.Event().wait()

    async with announced(rig) as (url, response):
        async with TaskSet("test") as tasks:
            tasks.spawn(status(rig, A, AGENT, "PUT", url, beginning()), name="send")
            await until(staged.exists)
        assert "cut off" in (await reply(response, object)).message
    assert await rig.disks.arrive(B, Arrival(at(B), "id", version))
    assert rig.read(at(B)) == "one"


@pytest.mark.ci
@pytest.mark.parametrize("node", [A, B])
async def test_a_restarted_agent_ends_the_following_and_the_next_copy_builds_on_it(rig, node):
    await adopted(rig)
    await followed(rig)
    inode = (rig.layouts[B].volumes / ".copies.1/v/files/1").stat().st_ino
    await rig.stop(node)
    (rig.path(at(A)) / "more").write_text("one")
    await rig.start(node)
    await until_unfollowed(rig)
    await rig.disks.arrive(B, Arrival(at(B), "id", await copied(rig)))
    assert rig.read(at(B)) == "oneone"
    assert (rig.path(at(B)) / "file").stat().st_ino == inode


@pytest.mark.ci
async def test_a_copy_to_an_unreachable_machine_fails_with_an_error_that_names_it(rig):
    await adopted(rig)
    a, b, c = MACHINES
    moved = roster.Machine(b.name, c.address, b.uid)  # That machine expects no changes.
    roster.save(roster.Roster(1, (a, moved)), rig.layouts[A])
    with pytest.raises(HolderError, match="cannot send the copy to machine b"):
        await copied(rig)


@pytest.mark.ci
async def test_a_machine_that_refuses_a_copy_in_the_middle_of_the_transfer_says_why(rig):
    await adopted(rig)
    await copied(rig)
    rig.write(at(A), "y" * (32 << 20))
    (rig.layouts[B].volumes / ".copies.1/v/probe/in-the-way").mkdir(parents=True)
    os.setxattr(rig.path(at(A)), "user.x", b"y")
    with pytest.raises(HolderError, match=r"machine b: .*not empty"):
        await copied(rig)


@pytest.mark.ci
async def test_a_request_for_a_path_outside_the_directory_of_volumes_is_refused(rig):
    for folder in ("local.podling.io/../../pki", "local.podling.io/node-a/..", "/"):
        with pytest.raises(DiskError, match="not"):
            await rig.disks.look(A, [folder])
        with pytest.raises(DiskError, match="not"):
            await rig.disks.adopt(A, folder, "id")


@pytest.mark.ci
async def test_a_disk_report_can_cover_more_volumes_than_fit_into_one_request(rig):
    folders = [at(A, f"pvc-{number:036}") for number in range(1500)]
    assert list((await rig.disks.look(A, folders)).owned) == folders


@pytest.mark.ci
async def test_a_machine_that_hangs_does_not_block_new_volumes_on_other_machines(rig, monkeypatch):
    await rig.stop(B)
    with socket.create_server((MACHINES[1].address, AGENT_PORT)):
        monkeypatch.setattr(remote_disks, "LOOK_SECONDS", 0.2)
        with pytest.raises(DiskError, match="machine b does not answer"):
            await rig.disks.look(B)
        await adopted(rig)


@contextlib.asynccontextmanager
async def instead_of_holder(rig, *routes):
    await rig.stop(B)
    (application := web.Application()).add_routes(routes)
    layout, server = rig.layouts[B], WebServer(web.AppRunner(application, shutdown_timeout=0.1))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(layout.certificate(AGENT), layout.key(AGENT))
    await server.start(MACHINES[1].address, AGENT_PORT, context)
    try:
        yield
    finally:
        await server.stop()


@pytest.mark.ci
async def test_a_copy_fails_once_the_receiving_machine_stops_answering(rig, monkeypatch):
    async def fall_silent(request):
        await (response := web.StreamResponse()).prepare(request)
        await response.write(b"\n")
        await asyncio.Event().wait()

    monkeypatch.setattr(remote_disks, "SILENCE_SECONDS", 0.2)
    async with instead_of_holder(rig, web.post("/v1/disk/receive", fall_silent)):
        with pytest.raises(HolderError, match="machine b does not answer"):
            await copied(rig)


@pytest.mark.ci
async def test_an_older_agent_that_cannot_check_images_does_not_block_a_move(rig):
    async with instead_of_holder(rig):
        assert await rig.disks.examine(B, Needs(host_paths=("/absent",))) == Fitness()
