"""Manages store membership through etcd's Cluster service on this machine's own store socket."""

import contextlib
import logging
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

import grpc.aio

from podling.cluster.machines.roster import Machine, MachineError, TryAgain
from podling.controlplane.etcdpb import rpc_pb2, rpc_pb2_grpc
from podling.controlplane.store import errors

log = logging.getLogger(__name__)

TIMEOUT = 10.0
STATUS_TIMEOUT = 2.0
CHANNEL_OPTIONS = (
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 500),
)


class StoreMembers:
    """A client for store membership. Changes are idempotent and raise MachineError."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self._cluster = rpc_pb2_grpc.ClusterStub(channel)
        self._maintenance = rpc_pb2_grpc.MaintenanceStub(channel)

    async def add_learner(self, machine: Machine) -> int:
        """Add a machine's replica as a learner, unless it is already a member, and return its
        member ID.
        """
        with _explained():
            member = await self._find(machine)
            if member is None:
                urls = [machine.replica.peer_url]
                request = rpc_pb2.MemberAddRequest(peerURLs=urls, isLearner=True)
                member = (await self._cluster.MemberAdd(request, timeout=TIMEOUT)).member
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
                await self._cluster.MemberRemove(request, timeout=TIMEOUT)

    async def promote_learners(self) -> None:
        """Promote the learners that have caught up to voters. The store rejects the others."""
        with contextlib.suppress(grpc.aio.AioRpcError):
            listed = await self._cluster.MemberList(rpc_pb2.MemberListRequest(), timeout=TIMEOUT)
            for member in listed.members:
                if member.isLearner and member.name:
                    request = rpc_pb2.MemberPromoteRequest(ID=member.ID)
                    await self._cluster.MemberPromote(request, timeout=TIMEOUT)
                    log.info("promoted %s to a voter", member.name)

    async def role(self) -> str:
        """Return the role of this machine's store member, as a value of `Report.store`."""
        try:
            status = await self._maintenance.Status(rpc_pb2.StatusRequest(), timeout=STATUS_TIMEOUT)
        except grpc.aio.AioRpcError as error:
            # The store accepts connections immediately, but responds only once it knows a leader.
            return "no leader" if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED else "down"
        if status.isLearner:
            return "learner"
        return {0: "no leader", status.header.member_id: "leader"}.get(status.leader, "follower")

    async def _find(self, machine: Machine) -> rpc_pb2.Member | None:
        members = await self._members()
        return next((m for m in members if machine.replica.peer_url in m.peerURLs), None)

    async def _members(self) -> Sequence[rpc_pb2.Member]:
        request = rpc_pb2.MemberListRequest(linearizable=True)
        return tuple((await self._cluster.MemberList(request, timeout=TIMEOUT)).members)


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
