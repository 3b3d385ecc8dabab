"""Comparing a member that starts with the others: over real replicas, and the way between them."""

import asyncio
import logging
import socket

import pytest

from podling.controlplane.replica.transport import QueryFailed
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.initial_check import InconsistentData, InitialCheck
from podling.controlplane.store.machine import commands
from podling.controlplane.store.store_server import StoreServer
from tests.controlplane.store.members import Members, insist
from tests.controlplane.store.simulated import PUT, cluster, said, takes
from tests.virtual_time import in_virtual_time


async def started(
    members: Members, count: int = 3, config: StoreConfig | None = None
) -> list[StoreServer]:
    """Members that all have applied two changes."""
    servers = await members.start(count, config)
    await members.upgraded()
    for value in (b"1", b"2"):
        await insist(lambda: servers[0].store.put(rq.PutRequest(b"a", value)))  # noqa: B023
    for server in servers:
        await server.replica.read_index()
    return servers


async def check(members: Members, server: StoreServer) -> None:
    await InitialCheck(server.store, members.transports[server]).start()


async def test_one_that_was_away_catches_up_first(
    members: Members, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    servers = await started(members)
    away = servers[2]
    await members.stop(away)
    await servers[0].store.put(rq.PutRequest(b"a", b"3"))
    away = await members.restart(away)
    await check(members, away)
    assert "the keys at revision 4, compared with 2 of 2 other members" in caplog.text
    assert "could not compare" not in caplog.text


async def test_without_a_quorum_it_compares_what_it_has(
    members: Members, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    config = StoreConfig(min_lease_ttl=1, housekeeping_interval=0.05, request_timeout=0.5)
    one, *_ = servers = await started(members, config=config)
    for server in servers[1:]:
        await members.stop(server)
    await check(members, one)
    assert "UNAVAILABLE" in caplog.text
    assert "compared with 0 of 2 other members" in caplog.text


async def test_whom_it_cannot_compare_with_it_does_not_wait_for(
    members: Members, caplog: pytest.LogCaptureFixture
) -> None:
    servers = await started(members)
    one, ahead, away = servers
    ahead.machine.store.compact(2)
    await members.stop(away)
    members.transports[ahead].query_handler = None
    await check(members, one)
    assert "this member handles no queries" in caplog.text
    assert "UNAVAILABLE" in caplog.text


async def test_what_a_member_does_not_know_it_does_not_answer(members: Members) -> None:
    one, two = await started(members, 2)
    query = members.transports[one].query
    for question, words in ((b"\xff", "DecodeError|parsing"), (b"\x08\x63", "future revision")):
        with pytest.raises(QueryFailed, match=words):
            await query(two.replica.member_id, question, 10)
    with pytest.raises(QueryFailed, match="no link to that member"):
        await query(99, b"", 10)


async def test_one_that_is_not_there_at_all_costs_a_moment(members: Members) -> None:
    """A machine that is off does not refuse; it says nothing."""
    one, two = await started(members, 2)
    (link,) = (way.link for way in members.transports[one]._links.values())
    with socket.create_server(("127.0.0.1", 0), backlog=1) as silent:
        link._urls[0] = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with pytest.raises(QueryFailed, match=r"not reached within 0\.1 s"):
            await members.transports[one].query(two.replica.member_id, b"", 30, reach=0.1)


@in_virtual_time
async def test_a_member_does_not_start_and_names_exactly_those_from_which_it_differs():
    async with cluster() as (network, *servers):
        one, two, _ = sorted(servers, key=lambda each: each.replica.member_id)
        two.machine.store.put(b"only here", b"", 0)
        await one.store.put(PUT)
        for server, others in [(two, "1 and 3"), (one, "2")]:
            with pytest.raises(InconsistentData, match=rf"at revision 2 .* those of {others}\. "):
                await InitialCheck(server.store, network.of(server)).start()


@pytest.mark.parametrize("checker", [0, 1], ids=["the peer lags", "it lags itself"])
@in_virtual_time
async def test_a_lagging_member_catches_up_before_the_comparison(checker, caplog):
    caplog.set_level(logging.INFO)
    async with cluster() as (network, leader, *followers):
        network.slow_down(leader, followers[1], 0.2)
        await leader.store.put(PUT)
        await InitialCheck(followers[checker].store, network.of(followers[checker])).start()
    assert said(caplog, "initial_check") == [
        "the keys at revision 2, compared with 2 of 2 other members, do not differ"
    ]


@in_virtual_time
async def test_peers_that_are_not_behind_are_compared_without_a_quorum(caplog):
    caplog.set_level(logging.INFO)
    async with cluster(5) as (network, *servers):
        *away, peer, starting = servers
        for server in away:
            network.isolate(server.replica.member_id)
        for _ in range(2):
            await InitialCheck(starting.store, network.of(starting)).start()
            peer.machine.apply(99, 1, commands.encode(PUT))
    assert caplog.text.count("at revision 1, compared with 1 of 4") == 2


@in_virtual_time
async def test_a_peer_that_is_compacted_elsewhere_or_answers_nonsense_is_skipped(caplog):
    async def nonsense(_):
        return b"\xff"

    caplog.set_level(logging.INFO)
    async with cluster() as (network, leader, compacted, strange):
        compacted.machine.store.compact(1)
        network.of(strange).query_handler = nonsense
        await InitialCheck(leader.store, network.of(leader)).start()
    assert "its history was compacted at revision 1, and here at -1" in caplog.text
    assert f"could not compare with member {strange.replica.member_id}" in caplog.text
    assert "compared with 0 of 2" in caplog.text


@in_virtual_time
async def test_a_peer_has_half_a_minute_to_answer():
    async with cluster(2, pace=10) as (network, leader, peer):
        network.of(peer).query_handler = lambda _: asyncio.Event().wait()
        with takes(30, within=0.1):
            await InitialCheck(leader.store, network.of(leader)).start()


@in_virtual_time
async def test_alone_there_is_no_peer_to_query():
    async with cluster(1) as (network, server):
        await InitialCheck(server.store, network.of(server)).start()
