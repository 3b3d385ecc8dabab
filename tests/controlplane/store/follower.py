"""One member of a store on virtual time. The test plays its leader, and decides what it knows."""

import functools
import struct

from podling.controlplane.raft.messages import (
    InstallSnapshot,
    ProposeRequest,
    ReadIndexRequest,
    ReadIndexResponse,
    SnapshotMeta,
    TimeoutNow,
    VoteResponse,
)
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.members.membership import configuration_of
from podling.controlplane.replica.proposals import command_of
from podling.controlplane.replica.transport import QueryFailed
from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.etcd.caller import ANONYMOUS, Caller
from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.state_machine import StoreStateMachine
from podling.controlplane.store.store_server import StoreServer, StoreServerConfig
from podling.controlplane.wal import snapshot_file
from tests.controlplane.replica.snapshotting.streams import stream
from tests.controlplane.replica.stage import (
    DATA,
    THREE,
    TICK,
    Predictable,
    enveloped,
    now,
    outcome,
    settle,
    staged,
)
from tests.controlplane.store.etcd.direct import DirectClient

ANNA = Caller(certificate_name="anna")
USERS = (
    auth.UserAddRequest("root", b""),
    auth.UserGrantRoleRequest("root", "root"),
    auth.UserAddRequest("anna", b""),
    auth.UserGrantRoleRequest("anna", "root"),
)
ENABLE = auth.AuthEnableRequest()
DEMOTE = auth.UserRevokeRoleRequest("anna", "root")


class Follower:
    """Member 1 of three. It waits a minute for its leader, member 2, before it campaigns."""

    def __init__(self, stage):
        self.stage = stage
        stage.link.query = nine_seconds_left

    async def start(self):
        stage = self.stage
        replica = ReplicaConfig("m1", 1, 0xC1, THREE.members, DATA, TICK, 60, segment_bytes=4096)
        self.server = StoreServer(
            StoreServerConfig(replica, StoreConfig(quota_bytes=10_000)),
            disk=stage.disk,
            transport=stage.link,
            rng=Predictable(1),
            new_id=lambda: 99,
            fatal=lambda *failure: stage.failures.append(failure),
        )
        stage.replica = self.server.replica
        self.store = self.server.store
        self.client = DirectClient(self.store)
        await self.server.start()

    async def learn(self, *requests, by_snapshot=False, commit=True):
        """Tell the member of requests that root has made elsewhere."""
        leader = StoreStateMachine(now, max_pending_bytes=0)
        leader.take(leader.load(self.server.machine.snapshot()))
        entries = []
        for request in requests:
            root = leader.auth.root()
            command = commands.encode(commands.OnBehalf(root, request) if root else request)
            assert not isinstance(leader.apply(1, 1, command), errors.StoreError), request
            entries.append(enveloped(command))
        if not by_snapshot:
            await self.stage.append(*entries, commit=commit)
            return
        meta = SnapshotMeta(self.last_index + len(entries), 1, configuration_of(THREE))
        file = b"".join(snapshot_file.encode(0xC1, meta, leader.snapshot()))
        message = InstallSnapshot(2, 1, 1, meta)
        await self.stage.link.receiver.snapshot_offered(message, 0, len(file), stream(file))
        await settle()

    @property
    def last_index(self):
        return self.server.replica.status().last_index

    async def call(self, work):
        """Begin a call, for `finish` or `outcome`."""
        return await self.stage.call(_caught(work))

    async def ask(self, method, caller=ANONYMOUS, /, **fields):
        return await self.call(self.client.ask(method, caller, **fields))

    async def finish(self, call):
        """Grant all reads and writes of the member, and return the outcome of a call."""
        while asked := self.stage.take((ProposeRequest, ReadIndexRequest)):
            for each in asked:
                if isinstance(each, ProposeRequest):
                    await self.stage.append(*each.commands)
                else:
                    await self.stage.hear(ReadIndexResponse(2, 1, 1, each.request, self.last_index))
        return outcome(call)

    def proposed(self):
        sent = self.stage.take(ProposeRequest)
        return [commands.decode(command_of(data)) for each in sent for data in each.commands]

    async def win_election(self):
        """Become the leader of term 2, whose first entry is not committed yet."""
        await self.stage.hear(TimeoutNow(2, 1, 1))
        await self.stage.hear(VoteResponse(2, 1, 2, True))


async def nine_seconds_left(peer, question, timeout):
    """Answer as a leader that is asked about a lease."""
    return struct.pack("<q", 9)


async def _caught(work):
    try:
        return await work
    except (errors.StoreError, QueryFailed) as error:
        return error


def following(test):
    """Give a test a `Follower`. Root and anna are administrators, but authentication is off."""

    @functools.wraps(test)
    async def play(stage, **arguments):
        member = Follower(stage)
        await member.start()
        try:
            await member.learn(rq.ClusterVersionRequest(commands.VERSION), *USERS)
            await test(member, **arguments)
        finally:
            await member.server.stop()

    return staged(play)
