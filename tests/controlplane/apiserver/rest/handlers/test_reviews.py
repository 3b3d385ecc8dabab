"""Reviews are answered, never stored; what they say is tested with `access_reviews`."""

from typing import Any

import pytest

from podling.controlplane.apiserver.users import AUTHENTICATED, User
from tests.controlplane.apiserver.api import Api

pytestmark = pytest.mark.whole_api

AUTHORIZATION = "/apis/authorization.k8s.io/v1"
WHOAMI = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
GET_PODS = {"verb": "get", "resource": "pods", "namespace": "default"}


async def test_a_caller_learns_who_they_are(api: Api) -> None:
    api.user = User("jane", ("developers", AUTHENTICATED))
    review = await api.create(WHOAMI, {"metadata": {}})
    assert review["kind"] == "SelfSubjectReview"
    assert review["status"]["userInfo"] == {
        "username": "jane",
        "groups": ["developers", AUTHENTICATED],
    }


@pytest.mark.parametrize(
    ("path", "spec", "allowed"),
    [
        ("selfsubjectaccessreviews", {}, True),
        ("subjectaccessreviews", {"user": "jane"}, False),
        ("subjectaccessreviews", {"groups": ["system:masters"]}, True),
        ("namespaces/default/localsubjectaccessreviews", {"user": "jane"}, False),
    ],
)
async def test_the_administrator_learns_who_may(
    api: Api, path: str, spec: dict[str, Any], allowed: bool
) -> None:
    body = {"spec": {**spec, "resourceAttributes": GET_PODS}}
    review = await api.create(f"{AUTHORIZATION}/{path}", body)
    assert review["spec"] == body["spec"]
    assert review["status"]["allowed"] is allowed
    assert [list(each["fieldsV1"]) for each in review["metadata"]["managedFields"]] == [["f:spec"]]


async def test_reviews_can_only_be_created(api: Api) -> None:
    assert (await api.get(WHOAMI)).status == 405
    assert (await api.get(f"{WHOAMI}/a")).status == 405


async def test_reviews_are_in_discovery_and_openapi(api: Api) -> None:
    listed = (await api.get("/apis/authentication.k8s.io/v1")).json["resources"]
    assert {"selfsubjectreviews": ["create"]}.items() <= {
        each["name"]: each["verbs"] for each in listed
    }.items()
    paths = (await api.get("/openapi/v3/apis/authorization.k8s.io/v1")).json["paths"]
    assert set(paths[f"{AUTHORIZATION}/subjectaccessreviews"]) == {"post"}
    assert f"{AUTHORIZATION}/subjectaccessreviews/{{name}}" not in paths
