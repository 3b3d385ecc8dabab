"""Lets a newly added member find its cluster, and its own member ID, before its first start.

The member knows only its own peer URLs and those of the others. etcd asks over HTTP (GET /members
on a peer URL); here it is a unary call of the peer protocol.
"""

import asyncio
from collections.abc import Collection
from typing import NamedTuple

from google.protobuf.message import Message

from podling.aiokit.rpc.framing import RpcError
from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.replica.errors import CannotJoin
from podling.controlplane.replica.members.membership import (
    Member,
    Membership,
    UnknownMembership,
    decode,
)
from podling.controlplane.replica.peers import wire
from podling.controlplane.replica.peers.peer_link import reason_of
from podling.controlplane.replica.peers.peer_security import (
    NAME_KEY,
    URLS_KEY,
    Metadata,
    PeerTls,
    open_channel,
)
from podling.traffic.links import HERE, INTACT, Links

CALL_TIMEOUT = 2.0
"""Seconds that one member may take to answer."""
REPLACE_TIMEOUT = 15.0
"""Seconds that a member may take to check its own files and to change the membership."""
RETRY = 0.2
"""Seconds between rounds of queries: a peer may not know yet that this member was added."""


class Found(NamedTuple):
    """The cluster that a member is to join."""

    cluster_id: int
    member_id: int
    """The ID of the joining member."""
    membership: Membership


async def find_cluster(
    peer_urls: Collection[str],
    own_peer_urls: Collection[str],
    tls: PeerTls | None,
    *,
    timeout: float = 5.0,
) -> Found:
    """Ask the members at `peer_urls` for the cluster that has a member with `own_peer_urls`.

    If `tls` is given, peers are verified by their hosts (`PeerTls.by_host`). Raises CannotJoin if
    no peer that responds within `timeout` seconds knows of that member.
    """
    others = Member("", tuple(url for url in peer_urls if url not in set(own_peer_urls)))
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout
    while True:
        answers = await asyncio.gather(*(_request(each, tls) for each in others.peer_urls))
        found = [each for each in answers if isinstance(each, Found)]
        newest = max(found, key=lambda each: each.membership.version, default=None)
        if newest is not None and (me := newest.membership.find(own_peer_urls)):
            return newest._replace(member_id=me)
        if loop.time() + RETRY > deadline:
            raise CannotJoin(_why_not(newest, own_peer_urls, others.addresses, answers))
        await asyncio.sleep(RETRY)


class GrpcPeers:
    """Implements `repair.rejoining.Peers` with calls of the peer protocol."""

    def __init__(self, tls: PeerTls | None, links: Links = INTACT) -> None:
        """`links` are the injected faults, in which peers have their members' names."""
        self._tls = tls
        self._links = links

    async def members(self, peer: Member) -> Found:
        answer = await self._ask(peer, "Members", pb.MembersRequest(), CALL_TIMEOUT)
        try:
            return _found(answer)
        except (RpcError, UnknownMembership) as error:
            raise CannotJoin(reason_of(error)) from error

    async def replace(self, peer: Member, found: Found, successor: int) -> None:
        request = pb.ReplaceRequest(
            cluster_id=found.cluster_id, member_id=found.member_id, successor=successor
        )
        await self._ask(peer, "Replace", request, REPLACE_TIMEOUT)

    async def add_learner(self, peer: Member, cluster_id: int, member_id: int, new: Member) -> None:
        """Ask `peer` to add a learner. The caller needs the certificate of a member."""
        request = pb.ReplaceRequest(cluster_id=cluster_id, successor=member_id)
        described = (NAME_KEY, new.name), (URLS_KEY, new.peer_urls[0])
        await self._ask(peer, "Replace", request, REPLACE_TIMEOUT, described)

    async def _ask(
        self, peer: Member, method: str, request: Message, timeout: float, metadata: Metadata = ()
    ) -> bytes:
        try:
            async with asyncio.timeout(timeout):
                await self._links.round_trip(HERE, peer.name)
                async with open_channel(peer.peer_urls[0], self._tls, peer.name) as channel:
                    call = channel.ask(wire.SERVICE + method, request.SerializeToString(), metadata)
                    return await call.receive_only()
        except TimeoutError as error:
            raise CannotJoin(f"no response within {timeout:g} s") from error
        except RpcError as error:
            raise CannotJoin(error.details) from error


def _found(data: bytes) -> Found:
    answer = wire.parse(pb.MembersResponse, data)
    return Found(answer.cluster_id, 0, decode(answer.membership))


async def _request(url: str, tls: PeerTls | None) -> Found | str:
    """Return the cluster as the member at `url` knows it, or the reason why it did not respond."""
    try:
        async with asyncio.timeout(CALL_TIMEOUT), open_channel(url, tls) as channel:
            call = channel.ask(wire.SERVICE + "Members", pb.MembersRequest().SerializeToString())
            return _found(await call.receive_only())
    except (RpcError, TimeoutError, UnknownMembership) as error:
        return reason_of(error)


def _why_not(
    newest: Found | None,
    own: Collection[str],
    addresses: Collection[str],
    answers: Collection[Found | str],
) -> str:
    if newest is None:
        reasons = "; ".join(f"{at}: {why}" for at, why in zip(addresses, answers, strict=True))
        return f"no member of the cluster has answered ({reasons or 'no other peer URL is known'})"
    shown = "; ".join(
        f"{number:x} {member.name or '(not started)'} at {', '.join(member.peer_urls)}"
        for number, member in newest.membership.members.items()
    )
    return (
        f"cluster {newest.cluster_id:x} has no member with the peer URLs {', '.join(sorted(own))}: "
        f"add it first. Its members are {shown}"
    )
