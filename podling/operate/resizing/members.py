"""Reads and changes Raft's membership through the first replica, which never leaves."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from urllib.parse import quote

import grpc.aio

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.etcdpb import rpc_pb2, rpc_pb2_grpc
from podling.controlplane.replica.errors import CannotJoin
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers.joining import GrpcPeers
from podling.controlplane.replica.peers.peer_security import PeerTls
from podling.controlplane.replica.repair import rejoining
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.segments import Identity

TIMEOUT = 10.0


class NotNow(LauncherError):
    """The store did not answer, or refused for now. The change may have been made."""


class Members:
    """The members of the cluster's own store. All methods raise NotNow."""

    def __init__(self, layout: Layout, cluster: Cluster) -> None:
        self._layout = layout
        self._cluster = cluster
        self._first = cluster.replicas[0]

    def votes(self) -> dict[str, bool]:
        """Return whether each member is a voter, by its name."""
        return {name: not member.isLearner for name, member in asyncio.run(self._listed()).items()}

    def add_learner(self, entry: ReplicaEntry, member_id: int) -> None:
        """Add a learner, and write its empty log. It asks for its vote once it has caught up."""
        layout, first, cluster_id = self._layout, self._first, self._cluster.cluster_id
        files = layout.certificate("ca"), layout.certificate(first.name), layout.key(first.name)
        peer = Member(first.name, (self._cluster.reachable(first).peer_url,))
        peers, learner = (
            GrpcPeers(PeerTls.from_files(*files)),
            Member(entry.name, (entry.peer_url,)),
        )
        try:
            asyncio.run(peers.add_learner(peer, cluster_id, member_id, learner))
        except CannotJoin as error:
            raise NotNow(str(error)) from None
        disk, directory = OsDisk(), layout.data(entry.name)
        disk.make_directory(directory)
        rejoining.begin_log(disk, directory, entry.member_id, Identity(cluster_id, member_id))

    def remove(self, name: str) -> None:
        """Remove a member, unless it is gone. A leader first hands over, to spare an election."""
        asyncio.run(self._remove(name))

    async def _remove(self, name: str) -> None:
        members = await self._listed()
        if name not in members:
            return
        for entry in (each for each in self._cluster.replicas if each.name == name):
            move = rpc_pb2.MoveLeaderRequest(targetID=members[self._first.name].ID)
            with contextlib.suppress(NotNow):  # A follower refuses.
                async with self._channel(entry) as channel:
                    await rpc_pb2_grpc.MaintenanceStub(channel).MoveLeader(move, timeout=TIMEOUT)
        async with self._channel(self._first) as channel:
            request = rpc_pb2.MemberRemoveRequest(ID=members[name].ID)
            await rpc_pb2_grpc.ClusterStub(channel).MemberRemove(request, timeout=TIMEOUT)

    async def _listed(self) -> dict[str, rpc_pb2.Member]:
        request = rpc_pb2.MemberListRequest(linearizable=True)
        async with self._channel(self._first) as channel:
            answer = await rpc_pb2_grpc.ClusterStub(channel).MemberList(request, timeout=TIMEOUT)
        return {member.name: member for member in answer.members}

    @contextlib.asynccontextmanager
    async def _channel(self, replica: ReplicaEntry) -> AsyncIterator[grpc.aio.Channel]:
        # A shared connection would make a store that has just restarted wait for its back-off.
        options = [("grpc.use_local_subchannel_pool", 1)]
        try:
            with self._layout.reach(replica.etcd_socket) as path:
                async with grpc.aio.insecure_channel(f"unix:{quote(path)}", options) as channel:
                    yield channel
        except grpc.aio.AioRpcError as error:
            raise NotNow(f"{replica.name}: {error.details()}") from None
