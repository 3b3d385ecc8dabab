"""Which refused requests a client has not got past."""

import json

import pytest

from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.request.messages import ApiRequest, json_response
from podling.controlplane.apiserver.users import User
from podling.controls.activity.refusals import Refusals


@pytest.mark.parametrize(
    ("requests", "lasting"),
    [
        ("PUT a 422, PUT a 422", [("update", 2)]),
        ("PUT a 422, GET a 200, PUT b 200, PUT a/status 200, PUT a 409", [("update", 1)]),
        ("PUT a 422, PUT a 200", []),
        ("PUT a 422, DELETE a 200", []),
        ("PUT a 403, DELETE a 200", [("update", 1)]),
        ("POST a 422, POST b 201", [("create", 1)]),
        ("POST a 422, POST a 201", []),
        ("POST a 409, GET a 404, PUT a 500", []),
    ],
)
async def test_a_refusal_lasts_until_the_same_object_is_written(requests, lasting):
    hook = Hook()
    record = Refusals(hook)
    for each in requests.split(", "):
        method, name, code = each.split()
        path = f"/api/v1/namespaces/default/pods/{'' if method == 'POST' else name}"
        response = json_response({"metadata": {"name": name}, "details": {"name": name}}, int(code))
        request = ApiRequest(method, path, user=User("operator"))
        hook.attached(request, routes.parse(method, path, {}), response)
    for user, expected in ("operator", lasting), ("other", []):
        body = (await record.handle(ApiRequest("GET", "/", {"user": user}), "")).body
        assert [(e["verb"], e["times"]) for e in json.loads(body)["items"]] == expected
