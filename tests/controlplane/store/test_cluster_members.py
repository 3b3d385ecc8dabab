"""The URLs that members may have, and what a member knows of its cluster."""

import asyncio

import pytest

from podling.controlplane.store import errors
from tests.controlplane.store.simulated import cluster
from tests.virtual_time import in_virtual_time

BAD_URLS = [
    "",
    "m:2380",
    "ftp://m:2380",
    "http://m",
    "http://m:port",
    "http://m:99999",
    "http://:2380",
    "http://m:2380/path",
    "http://m:2380?query",
    "http://m:2380#fragment",
    "http://user@m:2380",
    "http://@m:2380",
    "http://[::1:2380",
]


@in_virtual_time
async def test_a_peer_url_has_a_scheme_a_host_a_port_and_nothing_else():
    async with cluster(1) as (_, server):
        members = server.store.members
        before = members.now
        for urls in [[], *(["http://good:1", each] for each in BAD_URLS)]:
            with pytest.raises(errors.BadMemberUrls):
                await members.add(urls, learner=True)
            with pytest.raises(errors.BadMemberUrls):
                await members.update(1, urls)
        assert members.now == before
        moved = await members.update(1, [" https://b:0 ", "http://a:1"])
        assert moved.members[1].peer_urls == ("http://a:1", "https://b:0")


@in_virtual_time
async def test_a_member_that_is_added_again_gets_another_id():
    async with cluster(1) as (_, server):
        members = server.store.members
        first = await members.add(["http://new:1"], learner=True)
        await members.remove(first.member_id)
        second = await members.add(["http://new:1"], learner=True)
        assert members.others == [second.member_id] != [first.member_id]
        assert not members.is_learner
    assert (members.own_id, members.leader, members.term) == (1, 0, 0)


@in_virtual_time
async def test_a_member_that_was_removed_is_no_learner():
    async with cluster() as (_, leader, *_):
        await asyncio.sleep(5)
        await leader.store.members.remove(leader.replica.member_id)
        assert leader.store.members.is_learner is False
