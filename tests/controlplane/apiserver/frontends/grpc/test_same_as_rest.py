"""Each field of each gRPC request has an effect, and it is the same as over REST.

Two equal API servers get the same calls, each through another frontend. Their answers and their
objects must stay equal. A case is a pair of calls that differ in one field, and in their outcome.
"""

import asyncio
import re
from dataclasses import replace
from urllib.parse import urlencode

import orjson
import pytest

from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.objects import ObjectsService
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects.errors import ApiError
from tests.controlplane.apiserver.api import ADMIN, CONFIG, PODS, MemorySink, running_api
from tests.controlplane.apiserver.frontends.grpc.both_doors import AGENT, Context
from tests.virtual_time import in_virtual_time

UID = "the-uid"
NEXT_PAGE, LISTED = "the token of the second page", "the revision of a list"

POD_SPEC = {"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}
SCALER_SPEC = {"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "a/v1", "kind": "K", "name": "d"}}
SCALERS = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
OBJECTS = [
    (PODS, {"metadata": {"name": "a", "labels": {"app": "web"}}, "spec": POD_SPEC}),
    (PODS, {"metadata": {"name": "b"}, "spec": POD_SPEC}),
    ("/api/v1/namespaces/kube-public/pods", {"metadata": {"name": "a"}, "spec": POD_SPEC}),
    (SCALERS, {"metadata": {"name": "a"}, "spec": SCALER_SPEC}),
]

POD = {"kind.api_version": "v1", "kind.kind": "Pod", "namespace": "default"}
SCALER = {"kind.api_version": "autoscaling/v2", "kind.kind": "HorizontalPodAutoscaler"}
CHANGED = {"metadata": {"name": "a", "labels": {"new": ""}}, "status": {"currentReplicas": 1}}
EVICTION = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}}
LABELED = "{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {new: label}}}"
PLAIN = {
    "Get": POD | {"name": "a"},
    "List": POD,
    "Watch": POD | {"timeout_seconds": 3},
    "Create": POD | {"object": {"metadata": {"name": "c"}, "spec": POD_SPEC}},
    "Update": POD | SCALER | {"name": "a", "object": CHANGED | {"spec": SCALER_SPEC}},
    "Patch": POD | {"name": "a", "patch": {"metadata": {"labels": {"new": ""}}}},
    "Delete": POD | {"name": "a"},
    "Apply": {"manifests": LABELED},
}

# A case is a field, its value, and what else both calls have beyond the plain one.
PLACE = [("kind.kind", "Secret", {}), ("namespace", "kube-public", {})]
VERSION = ("kind.api_version", "autoscaling/v1", SCALER)
NAME, DRY_RUN = ("name", "b", {}), ("dry_run", True, {})
AS_TEXT = ("as_text", True, {})
SELECTORS = [
    ("namespace", "", {}),
    ("label_selector", "app=web", {}),
    ("label_selector", "!!", {}),
    ("field_selector", "metadata.name=b", {}),
    ("field_selector", "spec.unknown=b", {}),
]
CASES = {
    "Get": [*PLACE, VERSION, NAME, ("subresource", "scale", {}), AS_TEXT],
    "List": [
        *PLACE,
        VERSION,
        *SELECTORS,
        ("limit", 1, {}),
        ("limit", -1, {"limit": 1}),
        ("continue_token", NEXT_PAGE, {"limit": 1}),
        ("resource_version", "999999", {}),
        AS_TEXT,
    ],
    "Watch": [
        *PLACE,
        VERSION,
        *SELECTORS,
        ("resource_version", LISTED, {}),
        ("resource_version", "0", {"resource_version": LISTED, "bookmarks": True}),
        ("bookmarks", True, {}),
        ("bookmarks", True, {"resource_version": LISTED, "timeout_seconds": 90}),
        ("timeout_seconds", 5, {}),
    ],
    "Create": [
        *PLACE,
        DRY_RUN,
        (*VERSION[:2], SCALER | {"object": {"metadata": {"name": "c"}, "spec": SCALER_SPEC}}),
        ("object", {"metadata": {"name": "a"}, "spec": POD_SPEC}, {}),
        ("subresource", "eviction", {"name": "a", "object": EVICTION}),
        ("name", "b", {"name": "a", "object": EVICTION, "subresource": "eviction"}),
        ("dry_run", True, {"name": "a", "object": EVICTION, "subresource": "eviction"}),
    ],
    "Update": [
        ("kind.kind", "Secret", POD),
        ("namespace", "kube-public", {}),
        VERSION,
        NAME,
        DRY_RUN,
        ("object", {"metadata": {"name": "a", "resourceVersion": "1"}, "spec": SCALER_SPEC}, {}),
        ("subresource", "status", {}),
        ("dry_run", True, {"subresource": "status"}),
    ],
    "Patch": [
        *PLACE,
        VERSION,
        NAME,
        DRY_RUN,
        ("patch", {"metadata": {"labels": None}}, {}),
        ("type", "STRATEGIC_MERGE", {"patch": {"spec": {"containers": [{"name": "c"}]}}}),
        ("type", "JSON", {"patch": [{"op": "remove", "path": "/metadata/labels"}]}),
        ("subresource", "status", {"patch": {"status": {"message": "new"}}}),
    ],
    "Delete": [
        *PLACE,
        NAME,
        DRY_RUN,
        (*VERSION[:2], SCALER | {"propagation_policy": "Orphan"}),
        ("grace_period_seconds", 0, {}),
        ("grace_period_seconds", 7, {}),
        ("propagation_policy", "Foreground", {}),
        ("uid", UID, {"uid": "another"}),
    ],
    "Apply": [
        DRY_RUN,
        ("manifests", LABELED.replace("labels", "annotations"), {}),
        ("namespace", "kube-public", {}),
        ("field_manager", "other", {}),
        ("force_conflicts", True, {"manifests": LABELED.replace("new", "app")}),
    ],
}


def field_paths(message, prefix=""):
    for field in message.fields:
        if field.message_type:
            yield from field_paths(field.message_type, f"{prefix}{field.name}.")
        else:
            yield prefix + field.name


def test_every_field_of_every_request_has_a_case():
    assert {(method, case[0]) for method in CASES for case in CASES[method]} == {
        (method.name, path)
        for service in cluster_pb2.DESCRIPTOR.services_by_name.values()
        if service.name != "Pods"
        for method in service.methods
        for path in field_paths(method.input_type)
    }
    types = {value for field, value, _ in CASES["Patch"] if field == "type"}
    assert types | {"MERGE"} == set(cluster_pb2.PatchRequest.Type.keys())


async def over_grpc(api, method, call):
    fields = {k: orjson.dumps(v) if k in ("object", "patch") else v for k, v in call.items()}
    if method != "Apply":
        fields["kind"] = {name: fields.pop(f"kind.{name}") for name in ("api_version", "kind")}
    request = getattr(cluster_pb2, f"{method}Request")(**fields)
    current_caller.set(Caller(ADMIN, agent=AGENT))
    answer = getattr(ObjectsService(api.core), method)(request, Context())
    try:
        if method == "Watch":
            return [grpc_event(each) async for each in answer]
        answer = await answer
    except ApiError as error:
        return (error.__cause__ if method == "Apply" else error).to_status()
    if method == "Apply":
        return answer.objects[0].uid, answer.objects[0].resource_version
    if method == "List":
        items = map(orjson.loads, answer.texts or answer.objects)
        found = page(items, answer.resource_version, answer.continue_token)
        return {"text": found} if answer.texts and not answer.objects else found
    return orjson.loads(answer.object) if answer.object else {"text": orjson.loads(answer.text)}


def grpc_event(event):
    bookmark = {"resourceVersion": event.resource_version}
    return event.Type.Name(event.type), orjson.loads(event.object) if event.object else bookmark


def page(items, version, token):
    untyped = [each | {"apiVersion": "", "kind": ""} for each in items]
    return {"items": untyped, "resourceVersion": version, "continue": token}


PARAMETERS = {
    "label_selector": "labelSelector",
    "field_selector": "fieldSelector",
    "limit": "limit",
    "continue_token": "continue",
    "resource_version": "resourceVersion",
    "timeout_seconds": "timeoutSeconds",
}
PATCH_TYPES = {"MERGE": "merge", "STRATEGIC_MERGE": "strategic-merge", "JSON": "json"}


def url_of(method, call):
    version = call["kind.api_version"]
    parts = [
        f"/apis/{version}" if "/" in version else f"/api/{version}",
        call["namespace"] and f"namespaces/{call['namespace']}",
        call["kind.kind"].lower() + "s",
        (method != "Create" or "subresource" in call) and call.get("name"),
        call.get("subresource"),
    ]
    query = {PARAMETERS[field]: call[field] for field in call if field in PARAMETERS}
    if "dry_run" in call:
        query["dryRun"] = "All"
    if method == "Watch":
        query["watch"] = "true"
    if "bookmarks" in call:
        query["allowWatchBookmarks"] = "true"
        if call.get("resource_version", "0") == "0":
            query |= {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
    return f"{'/'.join(filter(None, parts))}?{urlencode(query)}"


async def applied_over_rest(api, call):
    query = {"fieldManager": call.get("field_manager", "podling-grpc")}
    query |= {"force": "force_conflicts" in call, "dryRun": "All" if "dry_run" in call else ""}
    url = f"/api/v1/namespaces/{call.get('namespace', 'default')}/pods/a?{urlencode(query)}"
    body = call["manifests"].encode()
    reply = await api.ask("PATCH", url, body, content_type="application/apply-patch+yaml")
    metadata = reply.json["metadata"]
    return (metadata["uid"], metadata["resourceVersion"]) if reply.status == 200 else reply.json


async def over_rest(api, method, call):
    if method == "Apply":
        return await applied_over_rest(api, call)
    body, headers = call.get("object") or call.get("patch"), {"user_agent": AGENT}
    if method == "Patch":
        headers["content_type"] = f"application/{PATCH_TYPES[call.get('type', 'MERGE')]}-patch+json"
    if method == "Delete":
        body = {
            "gracePeriodSeconds": call.get("grace_period_seconds"),
            "propagationPolicy": call.get("propagation_policy"),
            "preconditions": {"uid": call.get("uid")},
            "dryRun": ["All"] if "dry_run" in call else None,
        }
    verb = {"Create": "POST", "Update": "PUT", "List": "GET", "Watch": "GET"}.get(method, method)
    request = api.request(verb.upper(), url_of(method, call), body, **headers)
    response, sink = await api.core.handler.handle(request), MemorySink()
    if response.stream:
        await response.stream(sink)
    if method == "Watch" and response.status == 200:
        return [rest_event(orjson.loads(line)) for line in sink.data.splitlines()]
    found = orjson.loads(sink.data or response.body)
    if method == "List" and response.status == 200:
        metadata = found["metadata"]
        found = page(found["items"], metadata["resourceVersion"], metadata.get("continue", ""))
    return {"text": found} if "as_text" in call else found


def rest_event(event):
    if event["type"] != "BOOKMARK":
        return event["type"], event["object"]
    metadata = event["object"]["metadata"]
    what = "STATE_COMPLETE" if "annotations" in metadata else "BOOKMARK"
    return what, {"resourceVersion": metadata["resourceVersion"]}


async def stored(api):
    """Return the objects that the calls can change, by their URLs."""
    urls = dict.fromkeys([*(url for url, _ in OBJECTS), "/api/v1/namespaces/default/secrets"])
    return {
        f"{url}/{each['metadata']['name']}": each
        for url in urls
        for each in (await api.get(url)).json["items"]
    }


async def start_over(api):
    for url in await stored(api):
        await api.patch(url, {"metadata": {"finalizers": None}})
        await api.delete(url, {"gracePeriodSeconds": 0})
    for url, obj in OBJECTS:
        await api.create(url, obj)


async def change_objects(api):
    await asyncio.sleep(1)
    await api.patch(f"{PODS}/a", {"metadata": {"labels": None}})
    await api.delete(f"{PODS}/b", {"gracePeriodSeconds": 0})
    await api.patch(f"{SCALERS}/a", {"spec": {"maxReplicas": 3}})


async def outcomes(frontend, method, calls):
    found, clock = {}, asyncio.get_running_loop().time
    async with running_api(config=replace(CONFIG, advertised=None), ids=lambda: UID) as api:
        untouched = objects = None
        for text, call in {str(call): call for call in calls}.items():
            if not objects or objects != untouched:
                await start_over(api)
                untouched = await stored(api)
            listed = (await api.get(f"{PODS}?limit=1")).json["metadata"]
            known = {NEXT_PAGE: listed["continue"], LISTED: listed["resourceVersion"]}
            filled = {field: known.get(str(value), value) for field, value in call.items()}
            began = clock()
            meanwhile = [change_objects(api)] if method == "Watch" else []
            answer, *_ = await asyncio.gather(frontend(api, method, filled), *meanwhile)
            seconds, objects = round(clock() - began), await stored(api)
            found[text] = answer, seconds, objects
        assert not api.core.heavy.done, "virtual time does not wait for a thread"
    return found


def without_revisions(outcome):
    text = orjson.dumps(outcome, option=orjson.OPT_SORT_KEYS).decode()
    return re.sub(r'"(resourceVersion|continue)":"[^"]+"', "", text)


@pytest.mark.parametrize("method", CASES)
@in_virtual_time
async def test_each_field_has_the_effect_that_it_has_over_rest(method):
    plain = PLAIN[method]
    pairs = [(plain | both, plain | both | {field: value}) for field, value, both in CASES[method]]
    calls = [call for pair in pairs for call in pair]
    found, expected = [await outcomes(each, method, calls) for each in (over_grpc, over_rest)]
    assert "Failure" not in str(found[str(plain)][0])
    for call in expected:
        assert found[call] == expected[call], call
    for one, other in pairs:
        assert without_revisions(found[str(one)]) != without_revisions(found[str(other)]), other
