"""For every kind, subresource and verb in discovery, gRPC gives REST's result or a refusal.

Two equal API servers get the same calls, each through another frontend.
"""

import asyncio
import math
import re
from dataclasses import replace

import orjson
import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.api import CONFIG, PODS, running_api
from tests.controlplane.apiserver.custom_resources.definitions import (
    define,
    definition,
    version,
)
from tests.controlplane.apiserver.emulation.older_server import serving
from tests.controlplane.apiserver.frontends.grpc.both_doors import (
    Call,
    over_grpc,
    over_rest,
)
from tests.controlplane.apiserver.rest.handlers.node_usage import make_node, stats, used
from tests.controlplane.apiserver.smallest import smallest
from tests.manifests import pod
from tests.virtual_time import in_virtual_time

VERBS = ("create", "get", "list", "watch", "update", "patch", "apply", "deletecollection", "delete")
INSTEAD = {
    "log": "Pods.Logs",
    "exec": "Pods.Exec",
    "attach": "REST",
    "portforward": "REST",
    "proxy": "REST",
}
"""The subresources that are refused, with what the refusal recommends."""
ACCESS = {"resourceAttributes": {"namespace": "default", "verb": "get"}}
ACCESS_OF_ADMIN = {"spec": ACCESS | {"groups": ["system:masters"]}}
BODIES = {
    "Binding": {"metadata": {"name": "unbound"}, "target": {"name": "n"}},
    "ComponentStatus": {"metadata": {"name": "scheduler"}},
    "Crontab": {"metadata": {"name": "a"}, "spec": {"replicas": 1}},
    "CustomResourceDefinition": definition(plural="widgets"),
    "Eviction": {"deleteOptions": {"dryRun": ["All"]}},
    "LocalSubjectAccessReview": ACCESS_OF_ADMIN,
    "NodeMetrics": {"metadata": {"name": "n"}},
    "PodMetrics": {"metadata": {"name": "measured"}},
    "Scale": {"spec": {"replicas": 2}},
    "SelfSubjectAccessReview": {"spec": ACCESS},
    "SelfSubjectReview": {},
    "SelfSubjectRulesReview": {"spec": {"namespace": "default"}},
    "SubjectAccessReview": ACCESS_OF_ADMIN,
    "TokenRequest": {"spec": {"expirationSeconds": 600}},
    "TokenReview": {"spec": {"token": "unknown"}},
}
"""The bodies of the kinds that `smallest` cannot make."""


async def discovered_calls(api):
    """Yield a call for each verb of each resource and subresource, from creation to deletion."""
    groups = (await api.get("/apis")).json["groups"]
    for api_version in ["v1", *(v["groupVersion"] for each in groups for v in each["versions"])]:
        group, _, name = api_version.rpartition("/")
        rows = (await api.get(f"/apis/{api_version}" if group else "/api/v1")).json["resources"]
        for row in (each for each in rows if "/" not in each["name"]):
            kind = Kind(group, name, row["kind"], row["name"], row["namespaced"])
            verbs = row["verbs"] + ["apply"] * ("patch" in row["verbs"])
            calls = [Call(kind, verb) for verb in sorted(verbs, key=VERBS.index)]
            for part in rows:
                parent, _, subresource = part["name"].partition("/")
                if subresource and parent == kind.plural:
                    # A Delete cannot name a subresource, and only `proxy` has that verb.
                    verbs = [each for each in part["verbs"] if each != "delete"]
                    calls[1:1] = [Call(kind, verb, subresource, part["kind"]) for verb in verbs]
            for call in calls:
                yield call


async def arguments(api, call):
    """Return the namespace, the name and the body for a call."""
    kind = call.kind
    body = BODIES[kind.kind] if kind.kind in BODIES else smallest(kind)
    body = body | {"apiVersion": kind.api_version, "kind": kind.kind}
    namespace, name = "default" * kind.namespaced, body.get("metadata", {}).get("name", "")
    if call.verb == "patch":
        body = {"metadata": {"annotations": {"patched": call.subresource}}}
    elif call.body_kind in BODIES and call.body_kind != kind.kind:
        body = BODIES[call.body_kind] | {"metadata": {"name": name}}
    elif call.verb == "update":
        body = (await api.get(kind.path(namespace, name))).json
        body["metadata"]["annotations"] = {"updated": call.subresource}
    return namespace, name, orjson.dumps(body)


def is_refused(call):
    return call.subresource in INSTEAD or call.verb == "deletecollection"


def is_failure(outcome):
    return isinstance(outcome, dict) and outcome.get("status") == "Failure"


async def add_objects(api):
    """Add a custom kind, pods to measure and bind, and a Service that REST shows not as stored."""
    await define(api, definition(version(), version("v2", storage=False)))
    await make_node(api, "n")
    await api.create(PODS, pod("measured", nodeName="n"))
    await api.create(PODS, pod("unbound"))
    summary = {"node": stats(0.5, 4096), "pods": [used("measured", "the-uid")]}
    api.node_logs.lines = [orjson.dumps(summary)]
    alias = {"type": "ExternalName", "externalName": "a.test", "internalTrafficPolicy": "Cluster"}
    await api.create(kinds.SERVICE.path("default"), {"metadata": {"name": "b"}, "spec": alias})


async def outcomes(frontend):
    found, config = {}, replace(CONFIG, advertised=None)
    async with running_api(config=config, ids=lambda: "the-uid", lean=True) as api:
        api.core.heavy._light = math.inf  # Virtual time does not wait for a thread.
        await add_objects(api)
        async for call in discovered_calls(api):
            if frontend is over_rest and is_refused(call):
                continue
            await asyncio.sleep(0.1)  # On virtual time, this lets the server's own writes finish.
            asked = len(api.node_logs.asked)
            outcome = await frontend(api, call, *await arguments(api, call))
            if call.subresource == "token":  # Its signature is random.
                outcome["status"]["token"] = outcome["status"]["token"].rpartition(".")[0]
            found[call] = outcome
            assert not is_refused(call) or len(api.node_logs.asked) == asked
    return found


@pytest.mark.ci
@in_virtual_time
async def test_every_verb_in_discovery_gives_the_result_of_rest_or_says_what_to_use():
    found, expected = await outcomes(over_grpc), await outcomes(over_rest)
    for call, outcome in found.items():
        if is_refused(call):
            assert outcome["code"] in (400, 501), str(call)
            assert re.search(f"use .*{INSTEAD.get(call.subresource, 'REST')}", outcome["message"])
        else:
            assert outcome == expected[call], str(call)
    # Equal failures and empty lists would prove little.
    for call, outcome in expected.items():
        assert outcome, str(call)
        assert not is_failure(outcome), f"{call}: {outcome}"


@pytest.mark.parametrize(
    ("kind", "namespace", "name", "subresource", "code"),
    [
        (kinds.NAMESPACE, "", "default", "configmaps", 400),
        (kinds.NAMESPACE, "", "default", "pods/a/log", 400),
        (kinds.POD, "default", "a", "proxy/path", 501),
        (kinds.POD, "default", "a", "/log", 400),
        (kinds.POD, "default", "a", "%6cog", 400),
        (kinds.POD, "default", "a", "status/../log", 400),
        (kinds.POD, "default", "a", "log?follow=true", 404),
        (kinds.POD, "default", "a", "..", 404),
        (kinds.POD, "default", "a/log", "", 404),
        (kinds.POD, "default", "a?watch=true", "", 404),
        (kinds.POD, "default", "..", "", 404),
        (kinds.POD, "default", "%61", "", 404),
        (kinds.POD, "default/pods/a/log", "a", "", 404),
        (kinds.CONFIG_MAP, "default", "a", "log", 404),
    ],
)
async def test_odd_characters_address_nothing_else(api, kind, namespace, name, subresource, code):
    await api.create(PODS, pod("a", nodeName="n"))
    found = await over_grpc(api, Call(kind, "get", subresource), namespace, name, b"")
    assert found["code"] == code, found


async def test_the_namespace_of_a_cluster_scoped_kind_is_ignored(api):
    for verb in ("get", "list"):
        call = Call(kinds.NAMESPACE, verb)
        expected = await over_rest(api, call, "", "default", b"")
        assert await over_grpc(api, call, "other", "default", b"") == expected


@pytest.mark.ci
async def test_lists_follow_the_emulated_version():
    async with serving("1.30") as (api, own):
        await own.create(PODS, pod("a"))
        call = Call(kinds.POD, "list")
        expected = await over_rest(api, call, "default", "", b"")
        assert expected != await over_rest(own, call, "default", "", b"")
        assert await over_grpc(api, call, "default", "", b"", "127.0.0.1") == expected
        absent = await over_grpc(api, Call(kinds.SERVICE_CIDR, "list"), "", "", b"", "127.0.0.1")
        assert absent["code"] == 404
