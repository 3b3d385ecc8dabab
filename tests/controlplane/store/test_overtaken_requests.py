"""Requests see what their member learns while they wait, from the log or from a snapshot."""

import asyncio

import pytest

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.raft.messages import Heartbeat, ProposeRequest
from podling.controlplane.replica.transport import QueryFailed
from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine.auth import tokens
from tests.controlplane.replica.stage import NEW_LEARNER, THREE, at, outcome
from tests.controlplane.store.etcd.direct import watch
from tests.controlplane.store.follower import ANNA, DEMOTE, ENABLE, following, nine_seconds_left

either_way = pytest.mark.parametrize("by_snapshot", [False, True])

KEY = {"key": b"q/7"}
ALL = {"key": b"a", "range_end": b"z"}
RECORD = {**KEY, "value": b"v", "create_revision": 2, "mod_revision": 2, "version": 1, "lease": 7}
LEASED = (rq.LeaseGrantRequest(30, 7), rq.PutRequest(b"q/7", b"v", 7))
NEWS = (
    *LEASED,
    auth.UserAddRequest("bob", b""),
    auth.RoleAddRequest("r"),
    auth.RoleGrantPermissionRequest("r", auth.PermissionType.WRITE, b"q/7"),
    auth.UserGrantRoleRequest("bob", "r"),
    rq.AlarmRequest(rq.AlarmAction.ACTIVATE, 3, rq.AlarmType.NOSPACE),
)
LOGIN = auth.AuthenticateRequest("anna", tokens.hash_of("secret"))
# A read is a method, its request, and some fields of its response after the news.
KEY_READS = [
    ("Range", KEY, {"kvs": [RECORD]}),
    ("Range", ALL, {"kvs": [RECORD]}),
    ("Range", {**ALL, "revision": 2, "limit": 1}, {"kvs": [RECORD]}),
    ("Range", {**ALL, "count_only": True}, {"count": 1}),
    ("Txn", {"compare": [{**KEY, "target": "MOD", "mod_revision": 2}]}, {"succeeded": True}),
    ("Leader", {"name": b"q"}, {"kv": RECORD}),
    ("LeaseLeases", {}, {"leases": [{"ID": 7}]}),
    ("LeaseTimeToLive", {"ID": 7, "keys": True}, {"TTL": 9, "grantedTTL": 30, "keys": [b"q/7"]}),
]
ADMIN_READS = [
    ("AuthStatus", {}, {"authRevision": 9}),
    ("UserList", {}, {"users": ["anna", "bob", "root"]}),
    ("UserGet", {"name": "bob"}, {"roles": ["r"]}),
    ("RoleList", {}, {"roles": ["r"]}),
    ("RoleGet", {"role": "r"}, {"perm": [{"permType": "WRITE", **KEY}]}),
]
READS = [
    *KEY_READS,
    *ADMIN_READS,
    ("LeaseTimeToLive", {"ID": 8}, {"TTL": -1}),
    ("Alarm", {}, {"alarms": [{"memberID": 3, "alarm": "NOSPACE"}]}),
    ("MemberList", {"linearizable": True}, {}),
]


@either_way
@following
async def test_every_read_shows_what_was_committed_before_it_but_arrived_later(member, by_snapshot):
    calls = [await member.ask(method, **request) for method, request, _ in READS]
    await member.learn(*NEWS, by_snapshot=by_snapshot)
    for call, (method, _, fields) in zip(calls, READS, strict=True):
        found = await member.finish(call)
        assert found.header.revision == 2, method
        expected = type(found)(**fields)
        for field in fields:
            assert getattr(found, field) == getattr(expected, field), method


@either_way
@following
async def test_no_read_escapes_authentication_that_its_member_had_not_heard_of(member, by_snapshot):
    calls = [await member.ask(method, **request) for method, request, _ in READS]
    await member.learn(ENABLE, by_snapshot=by_snapshot)
    assert [await member.finish(each) for each in calls] == [errors.UserEmpty] * len(READS)


@either_way
@pytest.mark.parametrize(
    ("reads", "error"),
    [(KEY_READS, errors.AuthOldRevision), (ADMIN_READS, errors.PermissionDenied)],
)
@following
async def test_no_read_uses_a_role_that_was_taken_away(member, reads, error, by_snapshot):
    await member.learn(*NEWS, ENABLE)
    calls = [await member.ask(method, ANNA, **request) for method, request, _ in reads]
    await member.learn(DEMOTE, by_snapshot=by_snapshot)
    assert [await member.finish(each) for each in calls] == [error] * len(reads)


@either_way
@following
async def test_a_user_reads_a_role_that_was_just_granted(member, by_snapshot):
    await member.learn(*NEWS, DEMOTE, ENABLE)
    call = await member.ask("RoleGet", ANNA, role="r")
    await member.learn(auth.UserGrantRoleRequest("anna", "r"), by_snapshot=by_snapshot)
    assert len((await member.finish(call)).perm) == 1


@pytest.mark.parametrize(
    ("method", "fields", "error"),
    [
        ("Put", KEY, errors.AuthOldRevision),
        ("DeleteRange", KEY, errors.AuthOldRevision),
        ("Txn", {"failure": [{"request_put": KEY}]}, errors.AuthOldRevision),
        ("LeaseRevoke", {"ID": 7}, errors.AuthOldRevision),
        ("Unlock", KEY, errors.AuthOldRevision),
        ("UserAdd", {"name": "eve", "options": {"no_password": True}}, errors.PermissionDenied),
        ("UserChangePassword", {"name": "root"}, errors.PermissionDenied),
        ("UserGrantRole", {"user": "anna", "role": "root"}, errors.PermissionDenied),
        ("AuthDisable", {}, errors.PermissionDenied),
        ("Alarm", {"action": "DEACTIVATE", "alarm": "CORRUPT"}, errors.PermissionDenied),
    ],
)
@following
async def test_a_write_needs_its_role_at_its_place_in_the_log(member, method, fields, error):
    await member.learn(*LEASED, ENABLE)
    call = await member.ask(method, ANNA, **fields)
    await member.learn(DEMOTE)
    assert (await member.finish(call), member.store.revision) == (error, 2)


@pytest.mark.parametrize(
    ("method", "fields", "revision"),
    [
        ("Put", KEY, 4),
        ("DeleteRange", KEY, 4),
        ("Txn", {"success": [{"request_put": KEY}]}, 4),
        ("LeaseRevoke", {"ID": 7}, 4),
        ("Unlock", KEY, 4),
        ("Proclaim", {"leader": {**KEY, "rev": 2, "lease": 7}}, 4),
        ("Resign", {"leader": {**KEY, "rev": 2, "lease": 7}}, 4),
        ("LeaseGrant", {"TTL": 5}, 3),
        ("Compact", {"revision": 2}, 3),
    ],
)
@following
async def test_a_write_between_two_others_reports_its_own_revision(
    member, method, fields, revision
):
    await member.learn(*LEASED)
    call = await member.ask(method, **fields)
    (sent,) = member.stage.take(ProposeRequest)
    await member.learn(rq.PutRequest(b"before"))
    await member.stage.append(*sent.commands, commit=False)
    await member.learn(rq.PutRequest(b"after"))
    assert (outcome(call).header.revision, member.store.revision) == (revision, revision + 1)


@following
async def test_a_linearizable_list_has_the_member_that_was_just_added(member):
    call = await member.ask("MemberList", linearizable=True)
    await member.stage.append(THREE.with_added(4, NEW_LEARNER))
    assert [each.ID for each in (await member.finish(call)).members] == [1, 2, 3, 4]


@either_way
@pytest.mark.parametrize(
    ("before", "news", "error"),
    [
        ((), ENABLE, errors.AuthFailed),
        ((ENABLE,), auth.AuthDisableRequest(), errors.AuthNotEnabled),
        ((ENABLE,), auth.UserAddRequest("eve", b"", True), errors.NoPasswordUser),
    ],
)
@following
async def test_a_login_is_judged_after_catching_up(member, before, news, error, by_snapshot):
    await member.learn(*before)
    call = await member.ask("Authenticate", name="eve")
    await member.learn(news, by_snapshot=by_snapshot)
    assert await member.finish(call) is error


@pytest.mark.parametrize(
    ("news", "expected"),
    [
        ((ENABLE, LOGIN, DEMOTE), auth.Identity("anna", 6)),
        ((ENABLE, LOGIN, auth.UserChangePasswordRequest("anna", b"")), errors.InvalidAuthToken),
        ((ENABLE, LOGIN, auth.UserDeleteRequest("anna")), errors.InvalidAuthToken),
        ((ENABLE, LOGIN, auth.AuthDisableRequest()), None),
    ],
)
@following
async def test_a_token_from_an_entry_that_is_not_applied_yet_is_waited_for(member, news, expected):
    await member.learn(*news, commit=False)
    call = await member.call(member.store.auth.identify(f"secret.{member.last_index - 1}", "root"))
    await member.stage.append()
    assert await member.finish(call) == expected


@following
async def test_a_restart_revives_no_token_that_the_disk_has_as_uncommitted(member):
    await member.learn(ENABLE, LOGIN, commit=False)
    await member.server.stop()
    await member.start()
    await member.stage.append()
    with pytest.raises(errors.InvalidAuthToken):
        await member.store.auth.identify(f"secret.{member.last_index}")


@either_way
@pytest.mark.parametrize(
    ("news", "expected"),
    [
        (rq.LeaseRevokeRequest(7), (3, 7, -1, 0, ())),
        (rq.PutRequest(b"a", b"", 7), (3, 7, 9, 30, [b"a", b"q/7"])),
        (rq.PutRequest(b"q/7"), (3, 7, 9, 30, [])),
        (ENABLE, errors.UserEmpty),
    ],
)
@following
async def test_a_lease_is_described_as_it_is_when_the_leader_has_told_its_time(
    member, news, expected, by_snapshot
):
    async def answer(*query):
        await member.learn(news, by_snapshot=by_snapshot)
        return await nine_seconds_left(*query)

    await member.learn(*LEASED)
    member.stage.link.query = answer
    call = await member.call(member.store.lease_time_to_live(7))
    await member.finish(call)
    await call
    assert outcome(call) == expected


@pytest.mark.parametrize(("successor", "seconds"), [(3, 9), (1, 29)])
@following
async def test_the_time_of_a_lease_comes_from_the_successor_of_a_silent_leader(
    member, successor, seconds
):
    async def answer(peer, *query):
        if peer != 3:
            raise QueryFailed("no answer")
        return await nine_seconds_left(peer, *query)

    await member.learn(*LEASED)
    member.stage.link.query = answer
    await at(3)
    call = await member.call(member.store.lease_times.remaining(7))
    if successor == 3:
        await member.stage.hear(Heartbeat(3, 1, 2, 0))
    else:
        await member.win_election()
        await at(3.22)
        await member.stage.acknowledge(2)
    assert await call == seconds


@following
async def test_a_leader_that_is_deposed_during_a_query_does_not_tell_a_leases_time(member):
    await member.learn(*LEASED)
    await member.win_election()
    await member.stage.acknowledge(2)
    call = await member.call(member.stage.link.query_handler(b"\0" + (7).to_bytes(8, "little")))
    await member.stage.hear(Heartbeat(2, 1, 3, 0))
    await member.stage.confirm_read()
    assert outcome(call) is QueryFailed


@either_way
@following
async def test_a_peer_gets_the_checksum_of_its_revision_and_the_current_compaction(
    member, by_snapshot
):
    question = rpc_pb2.HashKVRequest(revision=3).SerializeToString()
    call = await member.call(member.stage.link.query_handler(question))
    await member.learn(*[rq.PutRequest(b"a")] * 3, rq.CompactionRequest(2), by_snapshot=by_snapshot)
    found = rpc_pb2.HashKVResponse.FromString(await member.finish(call))
    assert (found.hash, found.compact_revision) == ((await member.store.hash_kv(3)).hash, 2)


@following
async def test_each_watch_and_renewal_of_a_stream_identifies_its_caller_anew(member):
    await member.learn(*LEASED, ENABLE)

    async def requests(request):
        for second in (0, 1, 2):
            await at(second)
            yield request

    async def collect(path, request, found):
        async for response in member.client.stream(path, requests(request), ANNA):
            found.append(response)

    watches = []
    renewals = []
    await member.call(collect("Watch/Watch", watch(**KEY), watches))
    renewal = rpc_pb2.LeaseKeepAliveRequest(ID=7)
    call = await member.call(collect("Lease/LeaseKeepAlive", renewal, renewals))
    for moment, news in [(0.5, auth.RoleAddRequest("r")), (1.5, DEMOTE)]:
        await at(moment)
        await member.finish(call)
        await member.learn(news)
    await at(2.5)
    assert await member.finish(call) is errors.PermissionDenied
    assert [each.TTL for each in renewals] == [30, 30]
    assert [each.canceled for each in watches] == [False, False, True]


@either_way
@following
async def test_a_waiter_gets_its_lock_although_other_users_have_changed(member, by_snapshot):
    await member.learn(*LEASED, ENABLE)
    call = await member.ask("Lock", ANNA, name=b"q")
    assert await member.finish(call) == "waiting"
    await member.learn(auth.RoleAddRequest("r"), rq.LeaseRevokeRequest(7), by_snapshot=by_snapshot)
    assert (await member.finish(call)).key == b"q/63"


@following
async def test_a_waiter_gets_a_lock_whose_release_was_compacted_before_it_arrived(member):
    await member.learn(*LEASED)
    call = await member.ask("Lock", name=b"q")
    assert await member.finish(call) == "waiting"
    news = (rq.LeaseRevokeRequest(7), rq.PutRequest(b"a"), rq.CompactionRequest(5))
    await member.learn(*news, by_snapshot=True)
    assert (await member.finish(call)).key == b"q/63"


@following
async def test_a_leader_that_has_proclaimed_stays_ahead_when_it_campaigns_again(member):
    await member.learn(*LEASED, rq.PutRequest(b"q/1"), rq.PutRequest(b"q/7", b"said", 7))
    won = await member.finish(await member.ask("Campaign", name=b"q", lease=7, value=b"again"))
    assert (won.leader.rev, won.header.revision) == (2, 5)


@following
async def test_a_waiter_whose_read_fails_leaves_the_queue(member):
    await member.learn(*LEASED)
    call = await member.ask("Lock", name=b"q")
    await member.finish(call)
    await member.learn(rq.LeaseRevokeRequest(7))
    await at(8)
    assert await member.finish(call) is errors.NoLeader
    assert (await member.client.ask("Range", serializable=True, **ALL)).count == 0


@pytest.mark.parametrize("nested", [False, True])
@following
async def test_a_large_read_is_authorized_after_the_wait_for_its_turn(member, nested):
    await member.learn(*(rq.PutRequest(b"%d" % number) for number in range(101)))
    read = rq.RangeRequest(b"0", b"a", serializable=True)
    store = member.store
    await store.pacer.turn(1_000_000)
    asyncio.get_running_loop().call_soon(member.server.machine.auth.change, ENABLE)
    with pytest.raises(errors.UserEmpty):
        await (store.txn(rq.TxnRequest(success=[read])) if nested else store.range(read))
