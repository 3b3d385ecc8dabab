"""Manages store membership through etcd's Cluster service on this machine's own store socket."""

import asyncio
import contextlib
import logging
from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import urlsplit

import grpc.aio

from podling.cluster.machines.roster import Machine, MachineError, TryAgain
from podling.controlplane.etcdpb import rpc_pb2, rpc_pb2_grpc
from podling.controlplane.store import errors

log = logging.getLogger(__name__)

TIMEOUT = 10.0
STATUS_TIMEOUT = 2.0


class StoreMembers:
    """A client for store membership. Changes are idempotent and raise MachineError."""

    def __init__(self, target: str) -> None:
        self._target = target
        grpc.aio.init_grpc_aio()  # Otherwise grpcio would shut down with each channel.

    async def add_learner(self, machine: Machine) -> int:
        """Add a machine's replica as a learner, unless it is already a member, and return its
        member ID.
        """
        with _explained():
            member = await self._find(machine)
            if member is None:
                urls = [machine.replica.peer_url]
                request = rpc_pb2.MemberAddRequest(peerURLs=urls, isLearner=True)
                member = (await self._call("MemberAdd", request)).member
        return member.ID

    async def has_started(self, machine: Machine) -> bool:
        with _explained():
            member = await self._find(machine)
        return member is not None and bool(member.name)

    async def check_no_other_learner(self, machine: Machine) -> None:
        """Raise TryAgain if another learner exists, because the store allows only one at a time."""
        with _explained():
            members = await self._members()
        for member in members:
            if member.isLearner and machine.replica.peer_url not in member.peerURLs:
                raise TryAgain(
                    f"the replica at {urlsplit(member.peerURLs[0]).hostname}, which joined before, "
                    "to catch up (if it is lost: podling machine remove)"
                )

    async def remove(self, machine: Machine) -> None:
        with _explained():
            if (member := await self._find(machine)) is not None:
                request = rpc_pb2.MemberRemoveRequest(ID=member.ID)
                await self._call("MemberRemove", request)

    async def promote_learners(self) -> None:
        """Promote the learners that have caught up to voters. The store rejects the others."""
        with contextlib.suppress(grpc.aio.AioRpcError):
            listed = await self._call("MemberList", rpc_pb2.MemberListRequest())
            for member in listed.members:
                if member.isLearner and member.name:
                    request = rpc_pb2.MemberPromoteRequest(ID=member.ID)
                    await self._call("MemberPromote", request)
                    log.info("promoted %s to a voter", member.name)

    async def role(self) -> str:
        """Return the role of this machine's store member, as a value of `Report.store`."""
        try:
            async with self._channel() as channel, asyncio.timeout(STATUS_TIMEOUT):
                status = await rpc_pb2_grpc.MaintenanceStub(channel).Status(rpc_pb2.StatusRequest())
        except TimeoutError:
            # The store accepts connections immediately, but responds only once it knows a leader.
            return "no leader"
        except grpc.aio.AioRpcError:
            return "down"
        if status.isLearner:
            return "learner"
        return {0: "no leader", status.header.member_id: "leader"}.get(status.leader, "follower")

    def _channel(self) -> grpc.aio.Channel:
        """Open a channel for one call. A lasting one may not reconnect after the clock is set."""
        return grpc.aio.insecure_channel(self._target, [("grpc.use_local_subchannel_pool", 1)])

    async def _call(self, method: str, request: object) -> Any:
        async with self._channel() as channel:
            call = getattr(rpc_pb2_grpc.ClusterStub(channel), method)
            return await call(request, timeout=TIMEOUT)

    async def _find(self, machine: Machine) -> rpc_pb2.Member | None:
        members = await self._members()
        return next((m for m in members if machine.replica.peer_url in m.peerURLs), None)

    async def _members(self) -> Sequence[rpc_pb2.Member]:
        request = rpc_pb2.MemberListRequest(linearizable=True)
        return tuple((await self._call("MemberList", request)).members)


@contextlib.contextmanager
def _explained() -> Iterator[None]:
    try:
        yield
    except grpc.aio.AioRpcError as error:
        if error.details() in (errors.UnhealthyCluster.text, errors.NotEnoughStarted.text):
            raise MachineError(
                "another replica is down, so this could cost the quorum: start that one, or "
                "remove it first with `podling machine remove`; see: podling status"
            ) from None
        if error.details() == errors.TooManyLearners.text:
            raise TryAgain("the replica that joined before to catch up") from None
        raise TryAgain(f"the store ({error.details()})") from None
