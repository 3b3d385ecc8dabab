"""How an added member finds itself among the answers of the others."""

import itertools

import pytest

from podling.controlplane.raftpb import peer_pb2 as pb
from podling.controlplane.replica.errors import CannotJoin
from podling.controlplane.replica.members.membership import Member, Membership, encode
from podling.controlplane.replica.peers.joining import find_cluster
from tests.controlplane.replica.peers.scripted_peer import (
    Silent,
    hurried,
    scripted_peer,
    unused_url,
)
from tests.controlplane.replica.stage import now
from tests.virtual_time import in_virtual_time

OLD = Membership({1: Member("one", ("http://1", "http://11")), 0xAB: Member("", ("http://2",))})


def knowing(*memberships):
    """A peer that answers with each of these in turn, and then stays with the last."""
    answers = itertools.chain(memberships, itertools.repeat(memberships[-1]))

    async def members(call):
        return pb.MembersResponse(
            cluster_id=0xC1, membership=encode(next(answers))
        ).SerializeToString()

    return scripted_peer(Members=members)


async def test_the_others_are_asked_until_the_newest_list_has_this_member():
    own = unused_url()
    new = OLD.with_added(7, Member("", (own,)))
    async with knowing(OLD) as behind, knowing(OLD, OLD, new) as ahead:
        began = now()
        assert await hurried(find_cluster([behind, unused_url(), ahead], [own], None)) == (
            0xC1,
            7,
            new,
        )
        assert 0.4 <= now() - began < 2.4


async def test_a_member_that_was_not_added_is_shown_the_list():
    async with knowing(OLD) as url:
        with pytest.raises(CannotJoin) as refused:
            await find_cluster([url], ["http://b", "http://a"], None, timeout=0.1)
    assert str(refused.value) == (
        "cluster c1 has no member with the peer URLs http://a, http://b: add it first. "
        "Its members are 1 one at http://1, http://11; ab (not started) at http://2"
    )


async def test_the_reason_is_given_for_each_peer_without_an_answer():
    async with scripted_peer(Members=Silent()) as url:
        began = now()
        with pytest.raises(CannotJoin, match=r"\(\S+: TimeoutError; .+: Connection refused\)"):
            await hurried(find_cluster([url, unused_url()], [], None, timeout=0))
        assert 1.99 < now() - began < 2.9


@in_virtual_time
async def test_a_member_does_not_ask_itself_and_gives_up_before_its_deadline():
    with pytest.raises(CannotJoin, match="no other peer URL is known"):
        await find_cluster(["http://own"], ["http://own"], None, timeout=0.5)
    assert now() == 0.4
