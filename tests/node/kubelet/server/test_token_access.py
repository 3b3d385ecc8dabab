"""A token opens only the paths and the node that its user's roles name, while they name them."""

import asyncio

import pytest

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.users import ANONYMOUS_USER
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.node.kubelet.server.token_access import TokenAccess
from tests.controlplane.apiserver.api import ADMIN, running_api
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role
from tests.node.kubelet.registration.api_tap import Tap
from tests.virtual_time import in_virtual_time

ACCOUNTS = kinds.SERVICE_ACCOUNT.path("default")


@in_virtual_time
async def test_a_token_is_refused_unless_the_api_server_has_lately_allowed_it():
    async with running_api() as api:
        client = Client(InProcessTransport(api.core.handler.handle, ADMIN), user_agent="test")
        await api.create(ACCOUNTS, {"metadata": {"name": "robot"}})
        rule = allow("get", "core", "nodes/metrics nodes/proxy", "own")
        await client.create(kinds.CLUSTER_ROLE, role("r", rule))
        bound = binding("b", "ClusterRole/r", "ServiceAccount/default/robot")
        await client.create(kinds.CLUSTER_ROLE_BINDING, bound)
        valid = (await api.create(f"{ACCOUNTS}/robot/token", {"spec": {}}))["status"]["token"]
        access = TokenAccess(client, "own")
        assert await access.check(valid, "/metrics") == 200
        assert await access.check(valid, "/pods") == 200
        assert await access.check("made-up", "/metrics") == 401
        for path in ("/stats/summary", "/exec/default/web/metrics", "/containerLogs/a/b/c"):
            assert await access.check(valid, path) == 403
        assert await TokenAccess(client, "other").check(valid, "/metrics") == 403
        unable = Client(
            InProcessTransport(api.core.handler.handle, ANONYMOUS_USER), user_agent="test"
        )
        assert await TokenAccess(unable, "own").check(valid, "/metrics") == 503
        await client.delete(kinds.CLUSTER_ROLE_BINDING, "b")
        await asyncio.sleep(31)
        assert await access.check(valid, "/metrics") == 403


def reviewing(user, allowed):
    tap = Tap()
    tap.answers["POST tokenreviews"] = {"status": {"authenticated": True, "user": user}}
    tap.answers["POST subjectaccessreviews"] = {"status": {"allowed": allowed}}
    return tap, TokenAccess(tap.client, "own")


@pytest.mark.parametrize(
    ("path", "subresources"),
    [
        ("/metrics/cadvisor", ["metrics"]),
        ("/stats/summary", ["stats"]),
        ("/pods", ["pods", "proxy"]),
        ("/runningpods/", ["pods", "proxy"]),
        ("/healthz", ["healthz", "proxy"]),
    ],
)
@in_virtual_time
async def test_the_whole_user_is_reviewed_for_upstream_s_subresources(path, subresources):
    details = {"uid": "1", "groups": ["g"], "extra": {"k": ["v"]}}
    node = {"verb": "get", "version": "v1", "resource": "nodes", "name": "own"}
    for user, spec in [
        (details | {"username": "u"}, details | {"user": "u"}),
        ({}, {"user": "", "uid": "", "groups": [], "extra": {}}),
    ]:
        tap, access = reviewing(user, allowed=False)
        assert await access.check("t", path) == 403
        assert tap.bodies("POST subjectaccessreviews") == [
            {
                "apiVersion": "authorization.k8s.io/v1",
                "kind": "SubjectAccessReview",
                "spec": spec | {"resourceAttributes": node | {"subresource": name}},
            }
            for name in subresources
        ]


@in_virtual_time
async def test_only_the_latest_decisions_are_kept_and_only_for_half_a_minute():
    tap, access = reviewing({}, allowed=True)

    async def is_reviewed(token, after=0):
        await asyncio.sleep(after)
        assert await access.check(str(token), "/metrics") == 200
        return bool(tap.take())

    assert [await is_reviewed(0, after) for after in (0, 29)] == [True, False]
    for token in range(1, 100):
        assert await is_reviewed(token)
    assert await is_reviewed(0, after=1)
    found = [await is_reviewed(token) for token in (1, 100, 0, 2, 1)]
    assert found == [False, True, False, False, True]
