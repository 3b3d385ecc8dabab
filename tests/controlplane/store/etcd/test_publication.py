"""A member publishes its client URLs, and warns if its peers look for it elsewhere."""

import asyncio
import logging

import pytest

from podling.controlplane.store.etcd.publication import Publication
from podling.tools.simulate.api_server import report_death
from tests.controlplane.store.simulated import TIMEOUT, cluster, said
from tests.virtual_time import in_virtual_time


async def publishing(server, peer_urls):
    publication = Publication(server.store.members, "n", ["http://c:1"], report_death, peer_urls)
    await publication.start()
    return publication


ADVICE = (
    "the other members look for n at http://a:1,http://b:1, not at http://a:1,http://z:1 as its "
    "flags say; flags apply only to a first start, so run: "
    "etcdctl member update 1 --peer-urls=http://a:1,http://z:1"
)


@pytest.mark.parametrize(
    ("flags", "warnings"),
    [([], []), (["http://b:1", "http://a:1"], []), (["http://z:1", "http://a:1"], [ADVICE])],
)
@in_virtual_time
async def test_other_peer_urls_in_the_flags_change_nothing_and_get_one_warning(
    flags, warnings, caplog
):
    async with cluster(1) as (_, server):
        await server.store.members.update(1, ["http://a:1", "http://b:1"])
        await publishing(server, flags)
        await asyncio.sleep(3)
        me = server.store.members.now.members[1]
    assert (me.name, me.client_urls) == ("n", ("http://c:1",))
    assert me.peer_urls == ("http://a:1", "http://b:1")
    assert said(caplog, "etcd.publication") == warnings


@pytest.mark.parametrize("stopped", [False, True])
@in_virtual_time
async def test_it_tries_again_a_second_after_each_failure_until_it_is_stopped(stopped, caplog):
    caplog.set_level(logging.INFO)
    async with cluster() as (network, leader, late, _):
        own = late.replica.member_id
        network.isolate(own)
        publication = await publishing(late, ["http://p:1"])
        await asyncio.sleep(3 * (TIMEOUT + 1))
        assert caplog.text.count("not published yet") == 3
        assert caplog.text.count("etcdctl member update") == 1
        if stopped:
            await publication.stop()
        network.heal()
        await asyncio.sleep(3)
        assert bool(leader.store.members.now.members[own].client_urls) != stopped
    assert caplog.text.count("etcdctl member update") == 1
