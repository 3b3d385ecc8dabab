"""Calls for the kinds of an aggregated server, whose responses REST streams."""

import orjson
import pytest
from aiohttp import web

from podling.controlplane.apiserver.frontends.grpc import whole_responses
from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.objects import ObjectsService
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from tests.controlplane.apiserver.aggregation.aggregating import aggregating, client_of
from tests.controlplane.apiserver.aggregation.extension import (
    FLUNDER,
    FLUNDERS,
    GROUP,
    ROOT,
    Extension,
)
from tests.controlplane.apiserver.api import ADMIN
from tests.controlplane.apiserver.frontends.grpc.both_doors import (
    Call,
    kinds_of,
    over_grpc,
    over_rest,
)
from tests.waiting import until

pytestmark = pytest.mark.ci

KIND = Kind(GROUP, "v1", "Flunder", "flunders", namespaced=True)
NAMED = {"kind": {"api_version": KIND.api_version, "kind": KIND.kind}, "namespace": "default"}
OBJECT = {"apiVersion": KIND.api_version, "kind": KIND.kind, "metadata": {"name": "a"}}
BODY = orjson.dumps(OBJECT)


async def echo(request):
    metadata = {"name": "a", "resourceVersion": "not a number"}
    answer = {"method": request.method, "metadata": metadata, "items": [{"metadata": metadata}]}
    return web.json_response(answer, headers={"Warning": '299 - "old"'})


@pytest.fixture
def extension(tmp_path):
    extension = Extension(tmp_path)
    parts = [
        FLUNDER | {"name": name} for name in ("flunders/status", "flunders/console", "no/kind")
    ]
    extension.answers[ROOT] = {"resources": [FLUNDER | {"verbs": ["get", "patch"]}, *parts]}
    for tail in ("", "/a", "/a/status", "/a/console"):
        extension.answers[FLUNDERS + tail] = echo
    return extension


async def served(api, group=GROUP):
    found = (await kinds_of(api)).kinds
    return [each for each in found if each.kind.api_version.startswith(group)]


async def test_calls_give_the_result_of_rest_or_are_refused_before_they_are_forwarded(extension):
    async with aggregating(extension) as api:
        (flunder,) = await until(lambda: served(api))
        assert (flunder.resource, flunder.subresources) == ("flunders", ["console", "status"])
        for call in (Call(KIND, "watch"), Call(KIND, "get", "console")):
            refusal = await over_grpc(api, call, "default", "a", BODY)
            assert (refusal["code"], refusal["message"][-4:]) == (501, "REST")
        assert not [each for each in extension.requests if each.path.startswith(FLUNDERS)]

        verbs = ("create", "get", "list", "update", "patch", "apply", "delete")
        for call in (*(Call(KIND, verb) for verb in verbs), Call(KIND, "update", "status")):
            expected = await over_rest(api, call, "default", "a", BODY)
            assert await over_grpc(api, call, "default", "a", BODY) == expected, str(call)

        current_caller.set(Caller(ADMIN))
        service = ObjectsService(api.core)
        got = await service.Get(cluster_pb2.GetRequest(**NAMED, name="a"), None)
        assert got.warnings == ["old"]
        extension.answers[FLUNDERS] = {"metadata": {"continue": "3"}, "items": None}
        request = cluster_pb2.ListRequest(**NAMED, limit=1, continue_token="2", label_selector="a")
        assert (await service.List(request, None)).continue_token == "3"
        query = {"limit": "1", "continue": "2", "labelSelector": "a"}
        assert dict(extension.last(FLUNDERS).query) == query


async def test_what_is_no_whole_answer_is_an_error(extension, monkeypatch):
    async def cut_off(request):
        response = web.StreamResponse(headers={"Content-Length": "100"})
        await response.prepare(request)
        await response.write(b"{")
        request.transport.close()
        return response

    async def conflict(request):
        status = errors.Conflict(kind=KIND, name="a").to_status()
        return web.json_response(status, status=409)

    monkeypatch.setattr(whole_responses, "STREAMED_MAX", 1000)
    async with aggregating(extension) as api:
        await until(lambda: served(api))
        for answer, code, complaint in (
            (None, 404, "status 404"),
            (conflict, 409, "cannot be fulfilled"),
            ({"no": "items"}, 501, "did not answer with a list"),
            ({"items": [{}] * 1000}, 400, "set a limit"),
            (cut_off, 503, "cut off"),
        ):
            extension.answers[FLUNDERS] = answer
            found = await over_grpc(api, Call(KIND, "list"), "default", "", b"")
            assert (found["code"], complaint in found["message"]) == (code, True), found


async def test_a_server_that_does_not_answer_is_unavailable_even_if_it_hides_a_kind(extension):
    async with aggregating(extension) as api:
        metrics = extension.api_service("metrics.k8s.io", "v1beta1")
        await client_of(api).create(kinds.API_SERVICE, metrics)
        await api.reached()
        warning = "the aggregated API metrics.k8s.io/v1beta1 does not answer"
        assert warning in (await kinds_of(api)).warnings
        assert not await served(api, "metrics.k8s.io/v1beta1")
        kind = Kind("metrics.k8s.io", "v1beta1", "NodeMetrics", "nodes", namespaced=False)
        found = await over_grpc(api, Call(kind, "list"), "", "", b"")
        assert (found["code"], found["message"]) == (503, warning)
