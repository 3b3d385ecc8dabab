"""Pods.Logs, from a client to a kubelet's log files."""

from dataclasses import replace

import grpc
import pytest

from podling.controlplane.apiserver.frontends.grpc import pods
from podling.controlplane.apiserver.rest.handlers.logs import DEFAULT_CONTAINER
from podling.controlplane.clusterpb.cluster_pb2 import LogsRequest
from tests.controlplane.apiserver.api import CONFIG, PODS
from tests.controlplane.apiserver.frontends.grpc.clients import refused
from tests.controlplane.apiserver.frontends.grpc.pod_rig import (
    WEB,
    nothing_is_left,
    permit,
    pod_rig,
    standstill,
)

Code = grpc.StatusCode


@pytest.fixture
async def rig(tmp_path):
    async with pod_rig(tmp_path) as made:
        yield made


async def responses(stub, **fields):
    return [each async for each in stub.Logs(LogsRequest(**WEB | fields))]


async def read(stub, **fields):
    return b"".join(each.data for each in await responses(stub, **fields))


async def annotate(rig, container):
    patch = {"metadata": {"annotations": {DEFAULT_CONTAINER: container}}}
    assert (await rig.api.patch(f"{PODS}/web", patch)).status == 200


async def test_a_log_has_kubectls_options(rig):
    rig.node.log("app", b"old \xff")
    rig.node.log("app", b"new", time="2100-01-01T00:00:00Z")
    rig.node.log("previous", b"crashed")
    for options, expected in [
        ({}, b"old \xff\nnew\n"),
        ({"tail_lines": 0}, b""),
        ({"tail_lines": 1, "timestamps": True}, b"2100-01-01T00:00:00Z new\n"),
        ({"limit_bytes": 2}, b"ol"),
        ({"since_seconds": 5}, b"new\n"),
        ({"since_time": "2030-01-01T01:00:00+01:00"}, b"new\n"),
        ({"previous": True}, b"crashed\n"),
    ]:
        assert await read(rig.pods, **options) == expected, options


async def test_a_bad_request_says_what_is_wrong(rig):
    for fields, code, text in [
        ({"name": ""}, Code.INVALID_ARGUMENT, "namespace and name are required"),
        ({"namespace": ""}, Code.INVALID_ARGUMENT, "namespace and name are required"),
        ({"name": "other"}, Code.NOT_FOUND, '"other" not found'),
        ({"container": "x"}, Code.INVALID_ARGUMENT, "container x is not valid for pod web"),
        ({"container": "side", "previous": True}, Code.INVALID_ARGUMENT, "previous terminated"),
        ({"tail_lines": -1}, Code.INVALID_ARGUMENT, "tailLines"),
        ({"since_time": "today"}, Code.INVALID_ARGUMENT, "sinceTime"),
    ]:
        found, status = await refused(read(rig.pods, **fields))
        assert (found, text in status["message"]) == (code, True), status


async def test_the_default_container_is_the_annotated_one_or_else_the_first(rig):
    rig.node.log("app", b"app")
    rig.node.log("side", b"side")
    assert await read(rig.pods) == b"app\n"
    await annotate(rig, "side")
    assert [await read(rig.pods), await read(rig.pods, container="app")] == [b"side\n", b"app\n"]
    await annotate(rig, "missing")
    assert await read(rig.pods) == b"app\n"


async def test_a_caller_who_may_not_get_pods_is_answered_as_over_rest(tmp_path):
    async with pod_rig(tmp_path, lean=False) as rig:
        rig.node.log("side", b"side")
        for name in ("web", "other"):
            code, status = await refused(read(rig.nobody, name=name))
            assert (code, '"pods/log"' in status["message"]) == (Code.PERMISSION_DENIED, True)
        await permit(rig.api, "nobody", "get", "pods/log")
        _, status = await refused(read(rig.nobody))
        assert status == (await rig.api.get(f"{PODS}/web/log")).json
        await annotate(rig, "side")
        assert await read(rig.nobody) == b"side\n"


async def test_text_keeps_characters_that_span_responses(rig, monkeypatch):
    monkeypatch.setattr(pods, "LOG_PIECE", 2)
    rig.node.log("app", "€".encode() + b"\xff" + "€".encode())
    pieces = await responses(rig.pods, as_text=True, limit_bytes=6)
    assert "".join(each.text for each in pieces) == "€\ufffd\ufffd"
    assert not any(each.data for each in pieces)


async def test_a_followed_log_opens_while_silent_and_leaves_nothing_when_canceled(rig):
    call = rig.pods.Logs(LogsRequest(**WEB, follow=True))
    await call.initial_metadata()
    rig.node.log("app", b"late")
    assert (await call.read()).data == b"late\n"
    call.cancel()
    await nothing_is_left(rig.node)


async def test_a_log_that_is_cut_off_is_unavailable(rig):
    call = rig.pods.Logs(LogsRequest(**WEB, follow=True))
    await call.initial_metadata()
    for connection in rig.node.connections():
        connection.transport.close()
    assert (await refused(call.read()))[0] == Code.UNAVAILABLE


async def test_a_node_that_is_down_is_unavailable_although_rest_says_500(rig):
    await rig.node.kubelet.stop()
    code, status = await refused(rig.pods.Logs(LogsRequest(**WEB)).read())
    assert code == Code.UNAVAILABLE
    assert status["message"].startswith("the kubelet of node node-1 ")
    assert (
        await rig.api.get("/api/v1/namespaces/default/pods/web/log?container=app")
    ).status == 500


async def test_a_revoked_certificate_loses_its_log(tmp_path):
    revoked = set()
    core = replace(CONFIG, authentication=replace(CONFIG.authentication, revoked_groups=revoked))
    async with pod_rig(tmp_path, core) as rig:
        call = rig.pods.Logs(LogsRequest(**WEB, follow=True))
        await call.initial_metadata()
        revoked.add("system:masters")
        rig.node.log("app", b"secret")
        assert (await refused(call.read()))[0] == Code.UNAUTHENTICATED


@pytest.mark.ci
async def test_a_slow_reader_holds_up_the_kubelet_and_gets_everything_in_small_messages(rig):
    rig.node.log("app", *[b"x" * 15_999] * 3000)
    call = rig.pods.Logs(LogsRequest(**WEB))
    await call.initial_metadata()
    (connection,) = rig.node.connections()
    await standstill(connection.transport.get_write_buffer_size)
    sizes = [len(each.data) async for each in call]
    assert (sum(sizes), max(sizes)) == (48_000_000, pods.LOG_PIECE)
