"""The Election service (etcd: server/etcdserver/api/v3election)."""

from collections.abc import AsyncIterator
from contextlib import aclosing

from podling.controlplane.etcdpb import election_pb2
from podling.controlplane.store import errors
from podling.controlplane.store.etcd.caller import Caller
from podling.controlplane.store.etcd.callers_store import CallersStore
from podling.controlplane.store.etcd.large_responses import Response
from podling.controlplane.store.etcd.lock_queue import LockQueue, Place, keep_alive
from podling.controlplane.store.etcd.messages import ResponseWriter
from podling.controlplane.store.store import Store


class ElectionService:
    """Implements v3electionpb.Election."""

    def __init__(self, store: Store, writer: ResponseWriter) -> None:
        self._store = store
        self._writer = writer

    async def campaign(
        self, request: election_pb2.CampaignRequest, caller: Caller
    ) -> election_pb2.CampaignResponse:
        """Wait until the caller wins the election, renewing its lease meanwhile. Raises
        LeaseNotFound.
        """
        store = CallersStore(self._store, caller)
        line = LockQueue(store, request.name)
        async with keep_alive(store, request.lease) as lease:
            place = await line.wait(lease, request.value)
        leader = election_pb2.LeaderKey(
            name=request.name, key=place.key, rev=place.created, lease=lease
        )
        header = self._writer.header(self._store.revision)
        return election_pb2.CampaignResponse(header=header, leader=leader)

    async def proclaim(
        self, request: election_pb2.ProclaimRequest, caller: Caller
    ) -> election_pb2.ProclaimResponse:
        """Update the leader's value. Raises MissingLeaderKey, or ElectionNotLeader if it no longer
        leads.
        """
        line, place = self._place(request, caller)
        answer = await line.set(place, request.value, request.leader.lease)
        if not answer.succeeded:
            raise errors.ElectionNotLeader
        return election_pb2.ProclaimResponse(header=self._writer.header(answer.revision))

    async def leader(self, request: election_pb2.LeaderRequest, caller: Caller) -> Response:
        """Return the election's current leader. Raises ElectionNoLeader."""
        line = LockQueue(CallersStore(self._store, caller), request.name)
        kv, revision = await line.first()
        if kv is None:
            raise errors.ElectionNoLeader
        return self._writer.leader(kv, revision)

    async def observe(
        self, request: election_pb2.LeaderRequest, caller: Caller
    ) -> AsyncIterator[Response]:
        """Stream each new leader and each value that it proclaims, indefinitely."""
        line = LockQueue(CallersStore(self._store, caller), request.name)
        while True:
            kv, revision = await line.first()
            if kv is None:
                await line.wait_for_change(revision)
                continue
            yield self._writer.leader(kv, revision)
            async with aclosing(line.changes(kv.key, revision + 1)) as changes:
                async for event, at in changes:
                    if event.deleted:
                        break
                    yield self._writer.leader(event.kv, at)

    async def resign(
        self, request: election_pb2.ResignRequest, caller: Caller
    ) -> election_pb2.ResignResponse:
        """Give up leadership, which also succeeds if it is already lost. Raises
        MissingLeaderKey.
        """
        line, place = self._place(request, caller)
        answer = await line.leave(place)
        return election_pb2.ResignResponse(header=self._writer.header(answer.revision))

    def _place(
        self, request: election_pb2.ProclaimRequest | election_pb2.ResignRequest, caller: Caller
    ) -> tuple[LockQueue, Place]:
        if not request.HasField("leader"):
            raise errors.MissingLeaderKey
        leader = request.leader
        line = LockQueue(CallersStore(self._store, caller), leader.name)
        return line, Place(leader.key, leader.rev)
