"""etcd's Maintenance service: status, alarms, hashes, snapshots and leadership transfer."""

import asyncio
import hashlib
import itertools
from collections.abc import AsyncIterator, Iterator

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd.caller import Caller
from podling.controlplane.store.etcd.callers_store import (
    check_admin,
    check_authenticated,
    identity_of,
)
from podling.controlplane.store.etcd.messages import ResponseWriter
from podling.controlplane.store.store import Store
from podling.controlplane.store.version import STORAGE_VERSION, VERSION

PIECE_BYTES = 64 * 1024
"""Bytes of a snapshot sent in one message."""

PADDED_TO = 512
"""A snapshot without its hash is padded to a multiple of this size, like etcd's."""

SNAPSHOT_PATIENCE = 60.0
"""Seconds that a client may stop reading before its snapshot is abandoned."""


class MaintenanceService:
    """Implements etcdserverpb.Maintenance."""

    def __init__(self, store: Store, writer: ResponseWriter) -> None:
        self._store = store
        self._writer = writer

    async def alarm(self, request: rpc_pb2.AlarmRequest, caller: Caller) -> rpc_pb2.AlarmResponse:
        try:
            action, kind = rq.AlarmAction(request.action), rq.AlarmType(request.alarm)
        except ValueError:
            # An unknown alarm type is not raised. As in etcd, nothing happens.
            return rpc_pb2.AlarmResponse(header=self._writer.header(self._store.revision))
        decoded = rq.AlarmRequest(action, request.memberID, kind)
        user = await identity_of(self._store, caller)
        answer = await self._store.alarms.handle(decoded, user=user)
        header = self._writer.header(answer.revision)
        return rpc_pb2.AlarmResponse(header=header, alarms=map(_alarm, answer.alarms))

    async def status(
        self, request: rpc_pb2.StatusRequest, caller: Caller
    ) -> rpc_pb2.StatusResponse:
        """Return this member's status to any user: kube-apiserver, which is not root, reads its
        version.
        """
        await check_authenticated(self._store, caller)
        status = self._store.status()
        replica = status.replica
        return rpc_pb2.StatusResponse(
            header=self._writer.header(status.revision),
            version=VERSION,
            dbSize=status.size,
            leader=replica.leader_id,
            raftIndex=replica.commit_index,
            raftTerm=replica.term,
            raftAppliedIndex=replica.applied_index,
            errors=self._wrong(replica.leader_id),
            dbSizeInUse=status.size,
            isLearner=self._store.members.is_learner,
            storageVersion=STORAGE_VERSION,
            dbSizeQuota=status.quota,
        )

    async def defragment(
        self, request: rpc_pb2.DefragmentRequest, caller: Caller
    ) -> rpc_pb2.DefragmentResponse:
        """Do nothing, because a store in memory needs no defragmentation."""
        await check_admin(self._store, caller)
        return rpc_pb2.DefragmentResponse(header=self._writer.header(self._store.revision))

    async def hash(self, request: rpc_pb2.HashRequest, caller: Caller) -> rpc_pb2.HashResponse:
        await check_admin(self._store, caller)
        answer = await self._store.hash_kv(0)
        return rpc_pb2.HashResponse(header=self._writer.header(answer.revision), hash=answer.hash)

    async def hash_kv(
        self, request: rpc_pb2.HashKVRequest, caller: Caller
    ) -> rpc_pb2.HashKVResponse:
        await check_admin(self._store, caller)
        answer = await self._store.hash_kv(request.revision)
        return rpc_pb2.HashKVResponse(
            header=self._writer.header(answer.revision),
            hash=answer.hash,
            compact_revision=answer.compact_revision,
            hash_revision=answer.hash_revision,
        )

    async def move_leader(
        self, request: rpc_pb2.MoveLeaderRequest, caller: Caller
    ) -> rpc_pb2.MoveLeaderResponse:
        """Transfer leadership. Raises NotLeader on any member but the leader, as etcd does."""
        await check_admin(self._store, caller)
        if not self._store.status().replica.is_leader:
            raise errors.NotLeader
        if request.targetID in self._store.members.now.learners:
            raise errors.BadLeaderTransferee
        await self._store.move_leader(request.targetID)
        return rpc_pb2.MoveLeaderResponse(header=self._writer.header(self._store.revision))

    async def snapshot(
        self, request: rpc_pb2.SnapshotRequest, caller: Caller
    ) -> AsyncIterator[rpc_pb2.SnapshotResponse]:
        """Stream the whole store at one revision, padded with zeros and followed by its SHA-256.

        etcdctl tells from the total size whether the hash is present.
        """
        await check_admin(self._store, caller)
        size, chunks = await self._store.snapshot()
        padding = bytes(-size % PADDED_TO)
        unread = _Unread(itertools.chain(chunks, [padding]), SNAPSHOT_PATIENCE)
        del chunks
        digest, remaining = hashlib.sha256(), size + len(padding)
        try:
            for chunk in unread:
                for at in range(0, len(chunk), PIECE_BYTES):
                    piece = chunk[at : at + PIECE_BYTES]
                    digest.update(piece)
                    remaining -= len(piece)
                    yield _piece(piece, remaining)
        finally:
            unread.close()
        yield _piece(digest.digest(), 0)

    def _wrong(self, leader: int) -> list[str]:
        """Return the errors that etcdctl shows for a member: no leader, and alarms in protobuf text
        form.
        """
        alarms = [
            f"memberID:{each.member_id} alarm:{each.type.name} "
            for each in self._store.alarms.raised()
        ]
        return [*([] if leader else [errors.NoLeader.text]), *alarms]


class _Unread:
    """The unread rest of a snapshot, which is dropped if the client stalls for `patience` seconds.

    Until it is read or dropped, no compacted history can be freed.
    """

    def __init__(self, chunks: Iterator[bytes], patience: float) -> None:
        self._chunks: Iterator[bytes] | None = chunks
        self._patience = patience
        self._timer: asyncio.TimerHandle | None = None

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        """Return the next chunk. Raises Timeout if the snapshot was dropped."""
        if self._timer is not None:
            self._timer.cancel()
        if self._chunks is None:
            raise errors.Timeout
        chunk = next(self._chunks)
        self._timer = asyncio.get_running_loop().call_later(self._patience, self.close)
        return chunk

    def close(self) -> None:
        self._chunks = None
        if self._timer is not None:
            self._timer.cancel()


def _piece(blob: bytes, remaining: int) -> rpc_pb2.SnapshotResponse:
    return rpc_pb2.SnapshotResponse(remaining_bytes=remaining, blob=blob, version=STORAGE_VERSION)


def _alarm(alarm: rq.Alarm) -> rpc_pb2.AlarmMember:
    kind = rpc_pb2.AlarmType.ValueType(alarm.type)
    return rpc_pb2.AlarmMember(memberID=alarm.member_id, alarm=kind)
