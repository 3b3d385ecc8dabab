import asyncio

import pytest

from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.controls.faults.service import RULES_MAX
from tests.controlplane.apiserver.api import config_map
from tests.podling.controls.controlled import (
    CONTROLS,
    MAPS,
    OPERATOR,
    acting_as,
    running_replicas,
)

FAULTS = CONTROLS + "faults"


async def names(api, query=""):
    return [each["metadata"]["name"] for each in (await api.get(MAPS + query)).json["items"]]


async def test_a_failure_is_a_real_status_and_changes_nothing(cluster):
    await cluster.admin.create(MAPS, config_map("a"))
    for code, reason, retry in [
        (409, "Conflict", None),
        (429, "TooManyRequests", "1"),
        (500, "InternalError", None),
        (503, "ServiceUnavailable", None),
    ]:
        await cluster.rule("fail", code=code, times=1)
        reply = await cluster.client.put(f"{MAPS}/a", config_map("a", {"k": "v"}))
        assert (reply.status, reply.json["reason"]) == (code, reason)
        assert reply.headers.get("Retry-After") == retry
    assert not (await cluster.client.get(f"{MAPS}/a")).json.get("data")
    await cluster.rule("fail", code=409, name="b")
    assert (await cluster.client.post(MAPS, config_map("b"))).json["reason"] == "AlreadyExists"
    await cluster.client.create(MAPS, config_map("c"))


async def test_calls_are_counted_across_replicas_also_when_they_are_concurrent(cluster):
    rule = await cluster.rule("fail", code=500, verbs=["list"], nth=3, times=2)
    clients = [acting_as(each, OPERATOR) for each in cluster.servers]
    statuses = [(await clients[n % 2].get(MAPS)).status for n in range(6)]
    assert statuses == [200, 200, 500, 500, 200, 200]
    assert (await cluster.admin.delete(rule)).json["fired"] == 2
    rule = await cluster.rule("fail", code=500, times=7)
    replies = await asyncio.gather(*(clients[n % 2].get(MAPS) for n in range(30)))
    assert sum(reply.status == 500 for reply in replies) == await cluster.fired(rule) == 7


async def test_a_delayed_request_holds_up_no_other(cluster):
    rule = await cluster.rule("delay", seconds=300, verbs=["create"])
    delayed = asyncio.ensure_future(cluster.client.post(MAPS, config_map("a")))  # noqa: TID251
    while not await cluster.fired(rule):  # noqa: ASYNC110
        await asyncio.sleep(0)
    assert (await names(cluster.client), delayed.done()) == ([], False)
    delayed.cancel()
    await cluster.admin.delete(rule)
    await cluster.rule("delay", seconds=0.01)
    await cluster.client.create(MAPS, config_map("a"))


async def test_a_lost_response_hides_only_a_write_that_was_committed(cluster):
    await cluster.rule("lose-response", nth=1)
    assert (await cluster.client.post(MAPS, config_map("NOT VALID"))).status == 422
    await cluster.client.create(f"{MAPS}?dryRun=All", config_map("a"))
    reply = await cluster.client.post(MAPS, config_map("a"))
    assert (reply.status, reply.json["reason"]) == (504, "Timeout")
    assert "Retry-After" not in reply.headers
    assert await names(cluster.client) == ["a"]


async def test_a_client_is_cut_off_after_exactly_its_nth_write(cluster):
    watch = await acting_as(cluster.admin, OPERATOR).watch(MAPS)
    rule = await cluster.rule("cut-off", nth=2)
    assert (await cluster.client.post(MAPS, config_map("NOT VALID"))).status == 422
    await asyncio.gather(*(cluster.client.post(MAPS, config_map(name)) for name in "abcde"))
    assert (len(await names(cluster.admin)), await cluster.fired(rule)) == (2, 1)
    assert (await acting_as(cluster.admin, OPERATOR).get(MAPS)).status == 503
    await watch.ended()
    await cluster.admin.delete(rule)
    await cluster.client.create(MAPS, config_map("z"))


@pytest.mark.parametrize(
    ("action", "status", "stored", "afterwards"),
    [("fail", 500, "1", 200), ("lose-response", 504, "2", 200), ("cut-off", 200, "2", 503)],
)
async def test_a_rule_can_count_only_the_writes_that_change_an_object(
    cluster, action, status, stored, afterwards
):
    code = {"code": 500} if action == "fail" else {}
    await cluster.rule(action, nth=2, onlyChanges=True, **code)
    client, path = cluster.client, f"{MAPS}/a"
    created = await client.create(MAPS, config_map("a", {"k": "1"}))
    assert (await client.put(path, created)).status == 200
    assert (await client.put(f"{path}?dryRun=All", config_map("a", {"k": "3"}))).status == 200
    assert (await client.put(path, config_map("a", {"not valid": ""}))).status == 422
    assert (await client.put(path, config_map("a", {"k": "2"}))).status == status
    assert (await cluster.admin.get(path)).json["data"] == {"k": stored}
    assert (await client.delete(path)).status == afterwards


async def test_reads_go_back_to_an_earlier_state_also_on_a_server_that_starts_later(cluster):
    await cluster.admin.create(MAPS, config_map("a", {"k": "old"}))
    then = (await cluster.admin.get(FAULTS)).json["resourceVersion"]
    await cluster.admin.delete(f"{MAPS}/a")
    newer = (await cluster.admin.create(MAPS, config_map("b")))["metadata"]["resourceVersion"]
    await cluster.rule("stale", resourceVersion=then)
    await cluster.start()
    assert await names(cluster.client) == await names(cluster.client, "?resourceVersion=0") == ["a"]
    assert (await cluster.client.get(f"{MAPS}/a")).json["data"] == {"k": "old"}
    assert (await cluster.client.get(f"{MAPS}/b")).status == 404
    too_new = await cluster.client.get(f"{MAPS}?resourceVersion={newer}")
    assert "Too large resource version" in too_new.json["message"]
    assert await names(cluster.admin) == ["b"]


async def test_a_rule_ends_after_its_duration_and_leaves_no_hook(cluster):
    rule = await cluster.rule("fail", code=500, forSeconds=60)
    assert (await cluster.client.get(MAPS)).status == 500
    cluster.now += 61
    assert (await cluster.client.get(MAPS)).status == 200
    shown = (await cluster.admin.get(rule)).json
    assert (shown["active"], shown["fired"]) == (False, 1)
    await cluster.admin.delete(FAULTS)
    assert [each.core.hooks.requests.attached for each in cluster.servers] == [None, None]


async def test_only_administrators_have_the_controls_and_a_forbidden_call_is_not_counted(cluster):
    rule = await cluster.rule("fail", code=500, user="eve")
    eve = acting_as(cluster.admin, User("eve", (AUTHENTICATED,)))
    replies = [
        await eve.post(FAULTS, {"action": "expire"}),
        await eve.get(FAULTS),
        await eve.delete(rule),
        await eve.get(CONTROLS + "rbac?user=eve"),
        await eve.post(CONTROLS + "quiet", {}),
        await eve.get(MAPS),
    ]
    assert ({reply.status for reply in replies}, await cluster.fired(rule)) == ({403}, 0)


@pytest.mark.release
async def test_bad_rules_and_too_many_are_refused(cluster):
    async def refusal(**fields):
        reply = await cluster.admin.post(FAULTS, {"action": "stale", **fields})
        assert reply.status == 400
        return reply.json["message"]

    assert "as 'configmaps'" in await refusal(resource="ConfigMap")
    assert "has only reached" in await refusal(resourceVersion="999999")
    for _ in range(RULES_MAX):
        await cluster.rule("expire", forSeconds=1)
    assert f"at most {RULES_MAX}" in await refusal()
    cluster.now += 2
    await cluster.rule("expire")
    assert len((await cluster.admin.get(FAULTS)).json["items"]) == RULES_MAX


async def test_a_rule_in_the_first_stored_format_is_in_force(cluster):
    stored = (
        b'{"id":"0a1b2c","rule":{"action":"fail","code":503,"user":"operator","nth":2},'
        b'"revision":1,"ends":null,"calls":1,"fired":0}'
    )
    await cluster.storage.put(b"/podling/faults/v1/0a1b2c", stored, expected_revision=0)
    await cluster.start()
    assert (await cluster.client.get(MAPS)).status == 503


async def test_a_stored_rule_for_cached_reads_leaves_other_reads_current(cluster):
    then = (await cluster.admin.create(MAPS, config_map("a")))["metadata"]["resourceVersion"]
    await cluster.admin.create(MAPS, config_map("b"))
    stored = (
        b'{"id":"0a1b2c","rule":{"action":"stale","user":"operator","onlyCached":true},'
        b'"revision":%d,"ends":null,"calls":0,"fired":0}' % int(then)
    )
    await cluster.storage.put(b"/podling/faults/v1/0a1b2c", stored, expected_revision=0)
    await cluster.start()
    assert await names(cluster.client, "?resourceVersion=0") == ["a"]
    assert await names(cluster.client) == ["a", "b"]


async def test_faults_can_be_turned_off():
    async with running_replicas(1, allows_faults=False) as cluster:
        reply = await cluster.admin.post(FAULTS, {"action": "expire"})
        assert (reply.status, "--api-faults" in reply.json["message"]) == (404, True)


async def test_a_delete_whose_body_asks_for_a_dry_run_is_no_write(cluster):
    await cluster.admin.create(MAPS, config_map("a"))
    await cluster.rule("lose-response")
    assert (await cluster.client.delete(f"{MAPS}/a", {"dryRun": ["All"]})).status == 200
    assert (await cluster.client.delete(f"{MAPS}/a", {"dryRun": []})).status == 504


@pytest.mark.parametrize("resource", ["deploy", "apps/deployments", "deployments.v1.apps"])
async def test_a_name_of_a_resource_that_would_never_match_is_refused(cluster, resource):
    reply = await cluster.admin.post(FAULTS, {"action": "expire", "resource": resource})
    assert reply.status == 400 and "as 'deployments" in reply.json["message"]
