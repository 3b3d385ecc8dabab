"""Errors get the codes that the manual promises."""

import pytest

from podling.controlplane.apiserver.frontends.grpc.status_codes import code_of
from podling.kube.objects.errors import ApiError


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
