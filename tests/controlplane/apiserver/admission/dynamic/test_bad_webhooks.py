"""Webhooks that misbehave end one request with an error, or are passed over."""

import asyncio
import contextlib
from dataclasses import replace

import pytest
from aiohttp import web

from podling.controlplane.apiserver.request import audit_annotations
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    ALLOWED,
    DEPLOYMENTS,
    Hooks,
    add,
    deployment,
    patch,
    register,
    rule,
)
from tests.controlplane.apiserver.api import CONFIG_MAPS, PODS, Api, config_map
from tests.manifests import pod

FAILED = 'Internal error occurred: failed calling webhook "hook0.example.com": '


async def hang(request: Object) -> None:
    await asyncio.Event().wait()


def endless(hooks: Hooks):
    async def stream(request: Object) -> web.StreamResponse:
        response = web.StreamResponse()
        await response.prepare(hooks.http[-1])
        with contextlib.suppress(ConnectionError):
            while True:
                await response.write(b" " * (1 << 20))
                # On a TLS connection that has just broken, `write` neither waits nor fails.
                await asyncio.sleep(0)
        return response

    return stream


def failures(hooks: Hooks) -> dict[str, tuple[object, Object]]:
    """Return answers and webhook fields by a part of the error that they cause."""
    return {
        'timeout=1s": context deadline exceeded': (hang, {"timeoutSeconds": 1}),
        "the response is larger than": (endless(hooks), {}),
        "json parse error": (lambda _: web.Response(text="<html>"), {}),
        "Expected `bool | null`": ({"allowed": "yes"}, {}),
        "status code 307": (lambda _: web.Response(status=307, headers={"Location": "/0"}), {}),
        'on the server ("s3cret")': (lambda _: web.Response(status=500, text="s3cret"), {}),
        "webhook response was absent": (lambda _: web.json_response({}), {}),
        "expected response.uid=": ({**ALLOWED, "uid": "other"}, {}),
        "response.patch but not response.patchType": ({**ALLOWED, "patch": "W10="}, {}),
        "undecodable patch": ({**patch(), "patch": "ew=="}, {}),
        "certificate signed by unknown authority": (
            ALLOWED, {"clientConfig": {"url": f"https://127.0.0.1:{hooks.port}/0"}},
        ),
        'service "none" not found': (
            ALLOWED, {"clientConfig": {"service": {"namespace": "default", "name": "none"}}},
        ),
    }  # fmt: skip


@pytest.mark.ci
async def test_a_failed_call_refuses_the_request_or_is_ignored(
    api: Api, hooks: Hooks, caplog: pytest.LogCaptureFixture
) -> None:
    for number, (text, (answer, fields)) in enumerate(failures(hooks).items()):
        for policy in ("Fail", "Ignore"):
            name = f"{policy.lower()}-{number}"
            chosen = {"failurePolicy": policy, "objectSelector": {"matchLabels": {"for": name}}}
            webhook = hooks.webhook(answer, **fields, **chosen) | {"name": "hook0.example.com"}
            await register(api, "mutating", webhook, name=name)
            audit_annotations.current.set(annotations := {})
            reply = await api.post(CONFIG_MAPS, config_map(name, labels={"for": name}))
            if policy == "Fail":
                assert reply.status == 500
                assert reply.json["message"].startswith(FAILED)
                assert text in reply.json["message"]
            else:
                assert reply.status == 201
                assert any(key.startswith("failed-open.mutation.webhook") for key in annotations)
    assert "failing open" in caplog.text
    assert "s3cret" not in caplog.text


@pytest.mark.parametrize(
    ("operation", "code", "text"),
    [
        (add("/metadata/namespace", "kube-system"), 400, "does not match the namespace sent"),
        (add("/metadata/name", "b"), 422, 'metadata.name: Invalid value: "b": field is immutable'),
        (add("/metadata/uid", "b"), 422, "metadata.uid"),
        (add("/kind", "Secret"), 500, "changed the API version and kind"),
        (add("/data", 1), 500, "cannot unmarshal number"),
        (add("/data", {"a b": ""}), 422, "data[a b]"),
        (add("/no/such", 1), 500, "does not apply"),
        (add("", []), 500, "must leave a JSON object"),
    ],
)
async def test_a_forbidden_patch_changes_nothing_whatever_the_failure_policy(
    api: Api, hooks: Hooks, operation: Object, code: int, text: str
) -> None:
    created = await api.create(CONFIG_MAPS, config_map("a"))
    await register(api, "mutating", hooks.webhook(patch(operation), failurePolicy="Ignore"))
    reply = await api.patch(f"{CONFIG_MAPS}/a", {"data": {"a": "b"}})
    assert (reply.status, text in reply.json["message"]) == (code, True), reply.json
    assert (await api.get(f"{CONFIG_MAPS}/a")).json == created


async def test_the_metadata_of_the_server_cannot_be_patched(api: Api, hooks: Hooks) -> None:
    forged = [
        add("/metadata/deletionTimestamp", "2020-01-01T00:00:00Z"),
        add("/metadata/creationTimestamp", "2020-01-01T00:00:00Z"),
        add("/metadata/managedFields", [{"manager": "nobody"}]),
    ]
    await register(api, "mutating", hooks.webhook(patch(*forged)))
    for reply in (
        await api.post(CONFIG_MAPS, config_map("a", {"a": "1"})),
        await api.patch(f"{CONFIG_MAPS}/a", {"data": {"a": "2"}}),
    ):
        assert "managedFields was in an invalid state" in reply.headers["Warning"]
        assert b"2020" not in reply.body
        assert b"nobody" not in reply.body
    deleted = await api.delete(f"{CONFIG_MAPS}/a")
    assert "attempted to modify the object" in deleted.json["message"]


async def test_a_patch_of_a_subresource_stays_within_it(api: Api, hooks: Hooks) -> None:
    created = await api.create("/api/v1/namespaces", {"metadata": {"name": "a"}})
    ended = patch(add("/status/phase", "Terminating"))
    await register(api, "mutating", hooks.webhook(ended, rule("namespaces/finalize")))
    reply = await api.put("/api/v1/namespaces/a/finalize", created)
    assert (len(hooks.seen), reply.json["status"]["phase"]) == (1, "Active")


async def test_the_code_of_a_denial_says_nothing_about_the_store(api: Api, hooks: Hooks) -> None:
    await api.create(CONFIG_MAPS, config_map("a"))
    missing = {"allowed": False, "status": {"code": 404, "reason": "NotFound"}}
    await register(api, "validating", hooks.webhook(missing))
    assert (await api.delete(CONFIG_MAPS)).status == 404
    assert (await api.apply(f"{CONFIG_MAPS}/a", config_map("a", {"a": "b"}))).status == 404
    assert [each["operation"] for each in hooks.seen] == ["DELETE", "UPDATE"]


async def test_a_webhook_may_write_to_the_object_that_it_is_asked_about(api: Api, hooks: Hooks):
    async def call_back(request: Object) -> Object:
        if "hook" not in request["object"]["data"]:
            await api.patch(f"{CONFIG_MAPS}/a", {"data": {"hook": "1"}})
        return ALLOWED

    await api.create(CONFIG_MAPS, config_map("a"))
    await register(api, "validating", hooks.webhook(call_back))
    reply = await api.patch(f"{CONFIG_MAPS}/a", {"data": {"user": "1"}})
    assert reply.json["data"] == {"hook": "1", "user": "1"}


async def test_a_webhook_that_blocks_its_own_pods_says_the_way_out(api: Api, hooks: Hooks) -> None:
    spec = {"selector": {"app": "hook"}, "clusterIP": "None", "ports": [{"port": 443}]}
    service = {"metadata": {"name": "hook"}, "spec": spec}
    await api.create("/api/v1/namespaces/default/services", service)
    client = {"service": {"namespace": "default", "name": "hook"}}
    webhook = hooks.webhook(ALLOWED, rule("pods", "deployments"), clientConfig=client)
    await register(api, "validating", webhook)
    own = pod("a") | {"metadata": {"name": "a", "labels": {"app": "hook"}}}
    for url, body, is_own in (
        (PODS, own, True),
        (DEPLOYMENTS, deployment("hook"), True),
        (PODS, pod("b"), False),
    ):
        message = (await api.post(url, body)).json["message"]
        assert message.startswith(FAILED)
        assert message.endswith("kubectl edit validatingwebhookconfiguration hooks") == is_own


async def test_an_unreachable_webhook_lets_only_its_own_endpoints_be_restored(
    api: Api, hooks: Hooks
) -> None:
    config = {"service": {"namespace": "default", "name": "hook"}, "caBundle": hooks.bundle}
    await register(api, "validating", hooks.webhook(ALLOWED, rule("*"), clientConfig=config))

    async def statuses() -> list[int]:
        slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
        leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
        found = []
        for name in ("hook", "other"):
            metadata = {"name": name, "labels": {"kubernetes.io/service-name": name}}
            found.append(await api.post(slices, {"metadata": metadata, "addressType": "IPv4"}))
        for name in ("kube-controller-manager", "other"):
            found.append(await api.post(leases, {"metadata": {"name": name}}))
        return [reply.status for reply in found]

    assert await statuses() == [500, 500, 500, 500]
    api.user = replace(api.user, name="system:kube-controller-manager")
    assert await statuses() == [201, 500, 201, 500]
