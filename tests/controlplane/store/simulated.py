"""Members on a network and disks in memory, for tests in virtual time."""

import asyncio
import contextlib
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.store_server import StoreServer, StoreServerConfig
from podling.tools.simulate.api_server import report_death
from podling.tools.simulate.store.disk import MemoryDisk
from podling.tools.simulate.store.network import Delay, MemoryNetwork

PUT = rq.PutRequest(b"a", b"1")
READ = rq.RangeRequest(b"a")
TIMEOUT = 0.5


class Network(MemoryNetwork):
    """Keeps the members' transports, so that a test can send and answer queries."""

    def __init__(self, rng):
        super().__init__(rng)
        self.transports = {}

    def transport(self, member_id):
        self.transports[member_id] = super().transport(member_id)
        return self.transports[member_id]

    def of(self, server):
        return self.transports[server.replica.member_id]

    def slow_down(self, sender, receiver, seconds):
        self.delays[sender.replica.member_id, receiver.replica.member_id] = Delay(seconds, seconds)


@contextlib.asynccontextmanager
async def cluster(size=3, *, signer=None, new_id=None, versions=None, pace=1, **settings):
    """Yield the network and then the members, with the leader first.

    `versions` are the members' command versions. `pace` stretches Raft's intervals, which makes
    minutes cheap. In the end, no task may be left.
    """
    rng = Random(0)
    config = StoreConfig(**{"request_timeout": TIMEOUT, "bcrypt_cost": 4, **settings})
    network = Network(rng)
    servers = []
    members = {n: Member(f"m{n}", (f"http://m{n}:1",)) for n in range(1, size + 1)}
    async with contextlib.AsyncExitStack() as stack:
        for number, member in members.items():
            if versions:
                config = replace(config, command_version=versions[number - 1])
            replica = ReplicaConfig(
                name=member.name,
                member_id=number,
                cluster_id=1,
                members=members,
                data_dir=Path("/data"),
                heartbeat_interval=0.2 * pace,
                election_timeout=1.0 * pace,
                snapshot_count=20,
                catch_up_entries=5,
            )
            server = StoreServer(
                StoreServerConfig(replica, config),
                disk=MemoryDisk(rng),
                transport=network.transport(number),
                rng=rng,
                new_id=new_id or (lambda: rng.getrandbits(64)),
                signer=signer,
                fatal=report_death,
            )
            await server.start()
            stack.push_async_callback(server.stop)
            servers.append(server)
        await asyncio.sleep(3 * pace)
        yield network, *sorted(servers, key=lambda each: not each.replica.leads)
    assert asyncio.all_tasks() == {asyncio.current_task()}


def require_users(*servers):
    for server in servers:
        server.machine.auth.change(auth.UserAddRequest("root", b""))
        server.machine.auth.change(auth.UserGrantRoleRequest("root", "root"))
        server.machine.auth.change(auth.AuthEnableRequest())
    return servers[0].machine.auth.root()


@contextlib.contextmanager
def takes(seconds, within=0.02):
    now = asyncio.get_running_loop().time
    began = now()
    yield
    assert now() - began == pytest.approx(seconds, abs=within)


async def iterations(work):
    """Return how often other callbacks could run during `work`, which must wait for no timer."""
    loop = asyncio.get_running_loop()
    count = 0

    def tick():
        nonlocal count, handle
        count += 1
        if count < 10_000:
            handle = loop.call_soon(tick)

    handle = loop.call_soon(tick)
    await work
    handle.cancel()
    assert count < 10_000, "it has waited for a timer"
    return count


def said(caplog, module):
    """Return what one module of the store has logged."""
    name = f"podling.controlplane.store.{module}"
    return [each.getMessage() for each in caplog.records if each.name == name]
