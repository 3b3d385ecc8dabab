"""Which responses count as refusals, and which later ones have nothing to do with them."""

import json
from urllib.parse import parse_qsl

import pytest

from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.request.messages import ApiRequest, json_response
from podling.controlplane.apiserver.users import User
from podling.controls.activity.refusals import KEPT_MAX, Refusals


async def lasting(requests, user="operator"):
    hook = Hook()
    record = Refusals(hook)
    for each in requests:
        method, url, code, *causes = each.split()
        path, _, text = f"/api/v1/namespaces/{url}".partition("?")
        query = dict(parse_qsl(text))
        status = {"details": {"causes": [{"reason": cause} for cause in causes]}}
        request = ApiRequest(method, path, query, user=User(user))
        hook.attached(request, routes.parse(method, path, query), json_response(status, int(code)))
    body = (await record.handle(ApiRequest("GET", "/", {"user": user}), "")).body
    return [f"{each['verb']} {each['resource']}" for each in json.loads(body)["items"]]


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        ("PUT web/pods/a 400, PUT web/pods/a 400", ["update pods"]),
        ("PUT web/pods/a?dryRun=All 422", []),
        ("PUT web/pods/a 422, PUT web/pods/a?dryRun=All 200", ["update pods"]),
        ("PUT web/pods/a 422, PUT other/pods/a 200", ["update pods"]),
        ("GET web/pods/a 403, GET web/pods/a 404", []),
        ("POST web/pods 403, POST web/pods 201", []),
        ("POST web/pods 403 NamespaceTerminating", []),
        ("GET web/pods/a/proxy 403", []),
        ("GET web/pods/a/exec 500", ["create pods/exec"]),
        ("GET web/pods/a/exec 500, POST web/pods/a/exec 101", []),
    ],
)
async def test_which_refusals_last(requests, expected):
    assert await lasting(requests.split(", ")) == expected


async def test_the_components_of_the_cluster_are_not_recorded():
    assert await lasting(["PUT web/pods/a 403"], "system:node:a") == []


async def test_the_record_is_bounded():
    assert len(await lasting(f"PUT web/pods/{n} 403" for n in range(KEPT_MAX + 1))) == KEPT_MAX
