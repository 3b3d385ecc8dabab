"""APIServices: availability, forwarding, merged documents, and registration of CRDs."""

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from podling.controlplane.apiserver.aggregation.front_proxy import FrontProxy
from podling.controlplane.apiserver.discovery.openapi import V2_PROTOBUF
from podling.controlplane.apiserver.frontends.http_server import HttpServer, HttpServerConfig
from podling.controlplane.apiserver.storage.interface import Unavailable
from podling.controlplane.apiserver.users import AUTHENTICATED, MASTERS, User
from podling.kube import kinds
from podling.kube.client import discovery
from podling.kube.objects import errors
from podling.tools.simulate.cluster.scenarios.housekeeping import WIDGETS
from tests.controlplane.apiserver.aggregation.aggregating import aggregating, client_of
from tests.controlplane.apiserver.aggregation.extension import (
    FLUNDERS,
    GROUP,
    ROOT,
    Extension,
    service,
    until_reason,
)
from tests.controlplane.apiserver.api import ADMIN, CONFIG, Api, running_api
from tests.controlplane.apiserver.server import HOST
from tests.waiting import until

pytestmark = pytest.mark.whole_api

API_SERVICES = kinds.API_SERVICE.path()


@pytest.fixture
def extension(tmp_path: Path) -> Extension:
    return Extension(tmp_path)


@pytest.mark.ci
async def test_the_condition_says_what_keeps_a_server_from_being_available(
    extension: Extension,
) -> None:
    async with running_api(config=replace(CONFIG, front_proxy=extension.identity)) as api:
        client = client_of(api)
        await client.create(kinds.API_SERVICE, extension.api_service())
        message = await until_reason(client, "ServiceNotFound")
        assert message == 'service/api in "default" is not present'
        reply = await api.get(FLUNDERS)
        assert (reply.status, reply.body) == (503, b"service unavailable\n")
        await client.create(kinds.SERVICE, service(8443), "default")
        await until_reason(client, "ServicePortError")
        await client.patch(kinds.SERVICE, "api", service(), "default")
        await until_reason(client, "EndpointsNotFound")
        async with extension.serving():
            unready = extension.endpoint_slice(ready=False)
            await client.create(kinds.ENDPOINT_SLICE, unready, "default")
            await until_reason(client, "MissingEndpoints")
            await client.patch(kinds.ENDPOINT_SLICE, "api", extension.endpoint_slice(), "default")
            assert await until_reason(client, "Passed") == "all checks passed"
        reply = await api.get(FLUNDERS)
        assert reply.status == 503
        assert reply.json["message"].startswith("error trying to reach service: ")
        await until_reason(client, "FailedDiscoveryCheck")
        found = await discovery.discover(client)
        assert found.stale == [f"{GROUP}/v1"]
        assert "flunders" in [each.kind.plural for each in found.kinds]
        async with extension.serving():
            await until_reason(client, "Passed")
            assert (await discovery.discover(client)).stale == []


@pytest.mark.parametrize(
    ("changes", "answer", "text"),
    [
        ({"caBundle": None}, {}, "failed to verify certificate"),
        ({"caBundle": "eA=="}, {}, "has no PEM certificate"),
        ({}, {"resources": [{"name": 1}]}, "not an APIResourceList"),
        ({}, None, "bad status from"),
    ],
)
async def test_a_server_that_is_not_trusted_or_answers_garbage_is_unavailable(
    extension: Extension, changes: dict[str, Any], answer: Any, text: str
) -> None:
    extension.answers[ROOT] = answer
    config = replace(CONFIG, front_proxy=extension.identity)
    async with extension.serving(), running_api(config=config) as api:
        await extension.expose(client_of(api))
        await api.create(API_SERVICES, extension.api_service(**changes))
        assert text in await until_reason(client_of(api), "FailedDiscoveryCheck")
        assert (await api.get(ROOT)).status == 503


async def test_a_request_arrives_with_its_user_and_without_its_credentials(
    extension: Extension,
) -> None:
    async def echo(request: web.BaseRequest) -> web.Response:
        return web.Response(status=201, body=await request.read(), headers={"Warning": "299 - w"})

    extension.answers[FLUNDERS] = echo
    async with aggregating(extension) as api:
        api.user = User("ann", (MASTERS, AUTHENTICATED), "u-1", {"example.com/scope": ("a", "b")})
        claims = {"x_remote_user": "root", "x_remote_extra_x": "y", "impersonate_user": "root"}
        reply = await api.post(f"{FLUNDERS}?a=1&a=2", b"body", authorization="Bearer x", **claims)
        assert (reply.status, reply.body, reply.headers["warning"]) == (201, b"body", "299 - w")
        arrived = extension.last(FLUNDERS)
        assert arrived.query_string == "a=1&a=2"
        assert [
            pair for pair in arrived.headers.items() if pair[0] not in ("Host", "Content-Length")
        ] == [
            ("Accept", "application/json"),
            ("X-Remote-User", "ann"),
            ("X-Remote-Uid", "u-1"),
            ("X-Remote-Group", MASTERS),
            ("X-Remote-Group", AUTHENTICATED),
            ("X-Remote-Extra-example.com%2Fscope", "a"),
            ("X-Remote-Extra-example.com%2Fscope", "b"),
        ]
        assert (await api.get(f"{FLUNDERS}/%2e%2e/other")).status == 400
        api.user = User("nobody", (AUTHENTICATED,))
        assert (await api.get(FLUNDERS)).status == 403
        assert extension.last(FLUNDERS) is arrived


@pytest.mark.parametrize("group", [" system:masters", "a\r\nX-Remote-Group: system:masters"])
def test_an_identity_that_headers_would_change_is_refused(group: str) -> None:
    with pytest.raises(errors.BadRequest):
        FrontProxy().headers({}, User("ann", (group,)))


def test_headers_that_other_servers_are_told_to_trust_are_not_passed_on() -> None:
    received = {"x-user": "root", "x_remote_group": MASTERS, "accept": "*/*"}
    sent = FrontProxy(username_headers=("X-User",)).headers(received, User("ann"))
    assert sent == [("accept", "*/*"), ("X-Remote-User", "ann")]


async def test_watches_and_upgrades_are_streamed_and_redirects_are_refused(
    extension: Extension,
) -> None:
    async def watch(request: web.BaseRequest) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        await response.write(b'{"type":"ADDED","object":{"metadata":{"name":"a"}}}\n')
        return await asyncio.get_running_loop().create_future()

    async def shout(request: web.BaseRequest) -> web.StreamResponse:
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        async for message in socket:
            await socket.send_str(f"{request.headers['X-Remote-User']}: {message.data.upper()}")
        return socket

    async def redirect(request: web.BaseRequest) -> web.Response:
        return web.Response(status=302, headers={"Location": "/elsewhere"})

    async def as_admin(*credentials: Any) -> User:
        return ADMIN

    extension.answers |= {FLUNDERS: watch, f"{FLUNDERS}/a/shout": shout, f"{FLUNDERS}/b": redirect}
    async with aggregating(extension) as api:
        assert (await api.get(f"{FLUNDERS}/b")).status == 502
        watching = await api.watch(FLUNDERS)
        assert await watching.brief(1) == ["ADDED a"]
        http = HttpServer(HttpServerConfig(None, HOST), api.core.handler.handle, as_admin)
        await http.start()
        url = f"http://{HOST}:{http.port}{FLUNDERS}/a/shout"
        async with aiohttp.ClientSession() as session, session.ws_connect(url) as socket:
            await socket.send_str("hello")
            assert await socket.receive_str() == "kubernetes-admin: HELLO"
        await http.stop()
        api.core.end_watches()
        await watching.ended()


def swagger(reference: str) -> dict[str, Any]:
    answer = {"200": {"description": "OK", "schema": {"$ref": f"#/definitions/{reference}"}}}
    item = {"get": {"responses": answer}, "parameters": [{"$ref": "#/parameters/pretty"}]}
    return {
        "paths": {FLUNDERS: item, "/api/v1/pods": {}},
        "parameters": {"pretty": {"name": "pretty", "in": "query", "type": "string"}},
        "definitions": {"Flunder": {"type": "object"}, "Unused": {}},
    }


@pytest.mark.release
async def test_discovery_and_openapi_show_the_group_while_it_is_registered(
    extension: Extension,
) -> None:
    extension.answers[f"/openapi/v3{ROOT}"] = {"openapi": "3.0.0", "paths": {}}
    extension.answers["/openapi/v2"] = swagger("Flunder")
    async with aggregating(extension) as api:
        assert GROUP in [each["name"] for each in (await api.get("/apis")).json["groups"]]
        assert (await api.get(f"/apis/{GROUP}")).json["preferredVersion"]["version"] == "v1"
        assert (await api.get(ROOT)).json == extension.answers[ROOT]

        async def merged() -> Any:
            document = (await api.get("/openapi/v2")).json
            return FLUNDERS in document["paths"] and document

        document = await until(merged)
        assert document["paths"][FLUNDERS]["parameters"][0]["name"] == "pretty"
        assert document["paths"]["/api/v1/pods"]
        assert {"Flunder", "Unused"} & document["definitions"].keys() == {"Flunder"}
        assert FLUNDERS.encode() in (await api.get("/openapi/v2", accept=V2_PROTOBUF)).body
        url = (await api.get("/openapi/v3")).json["paths"][ROOT[1:]]["serverRelativeURL"]
        assert (await api.get(url)).json == {"openapi": "3.0.0", "paths": {}}
        await api.delete(f"{API_SERVICES}/v1.{GROUP}")
        await api.reached()
        for path in (f"/apis/{GROUP}", ROOT, FLUNDERS, url):
            assert (await api.get(path)).status == 404


async def test_the_own_metrics_api_gives_way_to_an_installed_server(extension: Extension) -> None:
    nodes = "/apis/metrics.k8s.io/v1beta1/nodes"
    extension.answers[nodes] = {"items": ["theirs"]}
    async with aggregating(extension) as api:
        await extension.register(client_of(api), "metrics.k8s.io", "v1beta1")
        assert (await api.get(nodes)).json["items"] == ["theirs"]
        await api.delete(f"{API_SERVICES}/v1beta1.metrics.k8s.io")
        await api.reached()
        assert (await api.get(nodes)).json["items"] == []


@pytest.mark.parametrize(
    ("aggregation", "group", "reason"),
    [(False, "metrics.k8s.io", "AggregationDisabled"), (True, "apps", "BuiltInGroup")],
)
async def test_what_is_not_forwarded_is_said(
    extension: Extension, aggregation: bool, group: str, reason: str
) -> None:
    async with running_api(config=replace(CONFIG, aggregation=aggregation)) as api:
        await api.create(API_SERVICES, extension.api_service(group, "v1beta1"))
        await until_reason(client_of(api), reason, f"v1beta1.{group}")
        assert (await discovery.discover(client_of(api))).stale == []


async def test_a_server_that_lags_does_not_deny_a_new_api_service(extension: Extension) -> None:
    config = replace(CONFIG, front_proxy=extension.identity, advertised=None)
    async with running_api(config=config) as api:
        api.storage.drop_watches(Unavailable("the connection was lost"))
        await api.create(API_SERVICES, extension.api_service())
        assert (await api.get(ROOT)).status == 503


async def test_the_group_of_a_crd_has_an_api_service_for_as_long_as_it_is_served(api: Api) -> None:
    async def has_status(status: int) -> bool:
        return (await api.get(f"{API_SERVICES}/v1.example.com")).status == status

    definitions = kinds.CUSTOM_RESOURCE_DEFINITION.path()
    await api.create(definitions, {"metadata": {"name": "widgets.example.com"}, "spec": WIDGETS})
    await until(lambda: has_status(200))
    await until_reason(client_of(api), "Local", "v1.example.com")
    await api.delete(f"{definitions}/widgets.example.com")
    await until(lambda: has_status(404))
