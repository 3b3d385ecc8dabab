"""The events that requests to an API server leave in its audit log."""

import asyncio
from pathlib import Path

import pytest
from aiohttp import web
from msgspec.structs import replace

from podling.controlplane.apiserver.audit.webhook import WebhookConfig
from podling.controlplane.apiserver.request import audit_annotations
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.objects import errors
from tests.controlplane.apiserver.api import CONFIG_MAPS, config_map
from tests.controlplane.apiserver.audit.audit_log import Log
from tests.ports import HOST, free_ports
from tests.waiting import until

SECRETS = "/api/v1/namespaces/default/secrets"
ANN = User("ann", (AUTHENTICATED,))


@pytest.fixture
def log(tmp_path):
    return Log(tmp_path / "audit.log")


async def test_a_write_leaves_one_event_with_who_did_what(log):
    async with log.server() as api:
        reply = await api.post(CONFIG_MAPS, config_map("", generateName="a-"), user_agent="curl")
        await api.get(CONFIG_MAPS)
    assert log.events() == [
        {
            "kind": "Event",
            "apiVersion": "audit.k8s.io/v1",
            "level": "Metadata",
            "auditID": reply.headers["Audit-Id"],
            "stage": "ResponseComplete",
            "requestURI": CONFIG_MAPS,
            "verb": "create",
            "user": {"username": "kubernetes-admin", "groups": ["system:masters", AUTHENTICATED]},
            "userAgent": "curl",
            "objectRef": {
                "resource": "configmaps",
                "namespace": "default",
                "name": reply.json["metadata"]["name"],
                "apiVersion": "v1",
            },
            "responseStatus": {"metadata": {}, "code": 201},
            "requestReceivedTimestamp": "2023-11-14T22:13:20.000000Z",
            "stageTimestamp": "2023-11-14T22:13:20.000000Z",
            "annotations": {
                "authorization.k8s.io/decision": "allow",
                "authorization.k8s.io/reason": "",
            },
        }
    ]


async def test_refusals_name_both_users_or_none(log):
    async with log.server() as api:
        request = api.request("GET", SECRETS)
        await api.core.handler.handle(replace(request, impersonated=ANN))
        await api.core.handler.handle(replace(request, refusal=errors.Unauthorized()))
    forbidden, unknown = log.events()
    assert forbidden["user"]["username"] == "kubernetes-admin"
    assert forbidden["impersonatedUser"]["username"] == "ann"
    assert forbidden["annotations"]["authorization.k8s.io/decision"] == "forbid"
    assert forbidden["responseStatus"]["reason"] == "Forbidden"
    assert (unknown["user"], unknown["responseStatus"]["code"]) == ({}, 401)


async def test_the_error_about_a_secret_is_not_repeated(log):
    async with log.server() as api:
        reply = await api.post(SECRETS, {"metadata": {"name": "s"}, "data": {"hunter 2": ""}})
    assert "hunter" in reply.json["message"]
    assert (log.stages(), "hunter" in log.path.read_text()) == (["ResponseComplete"], False)


async def test_higher_levels_have_the_objects(log):
    async with log.server(
        {"level": "Request", "verbs": ["patch"]},
        {"level": "RequestResponse"},
        omitStages=["RequestReceived"],
        omitManagedFields=True,
    ) as api:
        await api.post(CONFIG_MAPS, b"metadata: {name: a}", content_type="application/yaml")
        await api.patch(f"{CONFIG_MAPS}/a", {"data": {"k": "v"}})
        await api.get(CONFIG_MAPS)
    created, patched, listed = log.events()
    assert created["requestObject"] == {"metadata": {"name": "a"}}
    assert created["responseObject"]["metadata"]["uid"]
    assert (patched["requestObject"], "responseObject" in patched) == ({"data": {"k": "v"}}, False)
    assert listed["responseObject"]["items"][0]["data"] == {"k": "v"}
    assert "managedFields" not in log.path.read_text()


async def test_a_watch_has_three_stages(log):
    async with log.server({"level": "Metadata"}) as api:
        watching = await api.watch(f"{SECRETS}?watch=true")
        await api.reached()
        assert log.stages() == ["RequestReceived", "ResponseStarted"]
        api.core.end_watches()
        await watching.ended()
    assert log.stages()[2:] == ["ResponseComplete"]


async def test_a_client_cannot_keep_its_request_out_of_the_log(log):
    class Endless:
        reading = asyncio.Event()

        async def read(self):
            self.reading.set()
            await asyncio.Event().wait()

    async with log.server() as api, asyncio.TaskGroup() as tasks:
        await api.post(CONFIG_MAPS, config_map("a"), user_agent="not UTF-8: \udcff")
        task = tasks.create_task(api.core.handler.handle(api.request("POST", SECRETS), Endless()))
        await Endless.reading.wait()
        task.cancel()
    assert [event["responseStatus"]["code"] for event in log.events()] == [201, 504]


@pytest.mark.parametrize(("strict", "status"), [(False, 201), (True, 500)])
async def test_a_full_disk_fails_requests_only_in_strict_mode(strict, status, caplog):
    async with Log(Path("/dev/full")).server({"level": "Metadata"}, strict=strict) as api:
        for name in "ab":
            assert (await api.post(CONFIG_MAPS, config_map(name))).status == status
        assert b'apiserver_audit_error_total{plugin="log"} 4' in api.core.metrics.text()
    assert caplog.text.count("audit events are lost") == 1


async def test_a_webhook_gets_the_events_also_after_it_has_failed(log):
    batches = []

    async def receive(request):
        batches.append((request.headers["Authorization"], await request.json()))
        return web.Response(status=503 if len(batches) == 1 else 200)

    (port,) = free_ports(1)
    runner = web.ServerRunner(web.Server(receive))
    await runner.setup()
    try:
        await web.TCPSite(runner, HOST, port).start()
        target = Kubeconfig(f"http://{HOST}:{port}/events", token="t")
        async with log.server(webhook=WebhookConfig(target, 0.01, 0.01)) as api:
            await api.post(CONFIG_MAPS, config_map("a"))
            await until(lambda: len(batches) == 2, "the second attempt")
    finally:
        await runner.cleanup()
    assert batches[1] == batches[0]
    token, batch = batches[1]
    assert (token, batch["kind"], batch["items"]) == ("Bearer t", "EventList", log.events())


@pytest.mark.parametrize(("level", "is_shown"), [("Metadata", False), ("Request", True)])
async def test_an_annotation_that_quotes_the_object_needs_the_level_request(log, level, is_shown):
    class Annotating:
        async def read(self):
            audit_annotations.annotate_body("patch", "hunter2")
            return b"{}"

    async with log.server({"level": level}) as api:
        await api.core.handler.handle(api.request("POST", SECRETS), Annotating())
    assert ("hunter2" in log.path.read_text()) is is_shown


@pytest.mark.ci
async def test_a_list_that_is_streamed_is_recorded_whole(log):
    async with log.server({"level": "RequestResponse", "verbs": ["list"]}) as api:
        for number in range(300):
            await api.post(CONFIG_MAPS, config_map(f"a{number}") | {"data": {"k": "v" * 1000}})
        listed = await api.get(CONFIG_MAPS)
    assert log.stages() == ["RequestReceived", "ResponseComplete"]
    assert log.events()[-1]["responseObject"] == listed.json
