"""Errors get the codes and the details that the manual promises, at any length."""

import json

import grpc
import pytest
from google.rpc import error_details_pb2, status_pb2
from grpc_status import rpc_status

from podling.controlplane.apiserver.frontends.grpc import status_codes
from podling.controlplane.apiserver.frontends.grpc.status_codes import code_of, failure_of
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError
from tests.controlplane.apiserver.api import config_map
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports


@pytest.mark.parametrize(
    ("code", "statuses"),
    [
        ("INVALID_ARGUMENT", [400, 415, 422]),
        ("UNAUTHENTICATED", [401]),
        ("PERMISSION_DENIED", [403]),
        ("NOT_FOUND", [404]),
        ("ABORTED", [409]),
        ("OUT_OF_RANGE", [410]),
        ("RESOURCE_EXHAUSTED", [413, 429, 507]),
        ("UNIMPLEMENTED", [405, 501]),
        ("UNAVAILABLE", [503]),
        ("DEADLINE_EXCEEDED", [408, 504]),
        ("INTERNAL", [406, 500]),
    ],
)
def test_an_http_status_has_its_grpc_code(code, statuses):
    assert {code_of(ApiError("", code=each, reason="Any")).name for each in statuses} == {code}


def test_a_name_in_use_is_no_conflict():
    assert code_of(ApiError("", code=409, reason="AlreadyExists")).name == "ALREADY_EXISTS"


def unpacked(status, message_type):
    found = message_type()
    assert any(detail.Unpack(found) for detail in status.details)
    return found


def both_forms(failure):
    trailers = dict(failure.trailers)
    standard = status_pb2.Status.FromString(trailers[status_codes.DETAILS_METADATA])
    return json.loads(trailers[status_codes.STATUS_METADATA]), standard


async def test_a_validation_error_has_its_code_and_details_at_any_length():
    async with both_ports() as ports, ports.client("admin") as client:
        for count in 1, 5, 8, 15, 30, 300:
            with pytest.raises(grpc.aio.AioRpcError) as caught:
                await client.create(config_map("a", {f"conf/file{n}": "" for n in range(count)}))
            assert caught.value.code() == grpc.StatusCode.INVALID_ARGUMENT
            status = rpc_status.from_call(caught.value)
            assert status.message.startswith('ConfigMap "a" is invalid')
            info = unpacked(status, error_details_pb2.ErrorInfo)
            assert (info.domain, info.reason) == ("podling.io", "INVALID")
            assert info.metadata == {"httpStatus": "422", "kind": "ConfigMap", "name": "a"}
            first = unpacked(status, error_details_pb2.BadRequest).field_violations[0]
            assert (first.field, first.reason) == ("data[conf/file0]", "FIELD_VALUE_INVALID")
            assert "a valid config key" in first.description


def test_the_kubernetes_status_stays_whole_while_only_the_message_has_to_be_shortened():
    error = errors.BadRequest("x" * 4000)
    failure = failure_of(error)
    assert both_forms(failure)[0] == error.to_status()
    assert failure.message.endswith("x ... (shortened)")
    assert failure_of(errors.BadRequest("x" * 1800)).message == "x" * 1800


@pytest.mark.parametrize(
    "text", ["x" * 9000, "%\n" * 9000, "\U0001f600" * 9000], ids=["plain", "escaped", "wide"]
)
@pytest.mark.parametrize("place", ["message", "reason", "name", "cause", "unknown"])
def test_whatever_a_webhook_says_fits_into_the_trailers(place, text):
    said = {place: text}
    details = said | {"causes": ["odd", {"field": said.get("cause"), "message": [1]}]}
    error = ApiError(said.get("message", "no"), code=403, reason=said.get("reason", "R"))
    error.details = details | {"nested": {"deep": said.get("unknown")}}
    failure = failure_of(error)
    assert failure.size < 8000
    kubernetes, standard = both_forms(failure)
    assert kubernetes["code"] == 403
    assert (standard.code, standard.message) == (7, failure.message)


def test_a_refusal_says_when_to_retry_and_has_the_causes_without_a_field():
    causes = [{"reason": "FailedDocument", "message": "3"}, {"reason": "Name", "message": "b"}]
    details = {"retryAfterSeconds": 2, "name": "a", "causes": causes}
    _, status = both_forms(failure_of(ApiError("busy", code=429, details=details)))
    assert unpacked(status, error_details_pb2.RetryInfo).retry_delay.seconds == 2
    info = unpacked(status, error_details_pb2.ErrorInfo)
    assert info.reason == "UNKNOWN"
    assert info.metadata == {"httpStatus": "429", "name": "a", "failedDocument": "3"}


@pytest.mark.parametrize(
    "method",
    [
        "/podling.cluster.v1.Objects/Get",
        "/podling.cluster.v1.Objects/Watch",
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    ],
)
async def test_a_request_that_cannot_be_parsed_is_internal(method):
    async with both_ports() as ports, ports.client("admin") as client:
        call = client.channel.unary_stream(method)(b"\xff")
        assert (await call.code()).name == "INTERNAL"
        assert await call.details() == f"the request is not a valid message for {method}"
