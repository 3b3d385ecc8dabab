"""Whatever a client sends, the answer is a proper Status and never an internal error.

Valid objects of every kind with random damage, sent with random verbs, queries and headers.
"""

import random
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.kinds import EVENTS_EVENT, Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.custom_resources.definitions import crontab, define, definition
from tests.controlplane.apiserver.smallest import smallest

pytestmark = [pytest.mark.release, pytest.mark.whole_api]

TEMPLATE: Object = {
    "metadata": {"labels": {"app": "web"}},
    "spec": {
        "containers": [
            {
                "name": "web",
                "image": "nginx",
                "ports": [{"containerPort": 80}],
                "env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
                "resources": {"limits": {"cpu": "100m"}},
                "readinessProbe": {"httpGet": {"path": "/", "port": 80}},
            }
        ],
        "tolerations": [{"key": "a", "operator": "Exists"}],
        "volumes": [{"name": "v", "emptyDir": {}}],
        "nodeSelector": {"a": "b"},
    },
}
WORKLOAD: Object = {
    "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE}
}
BODIES: dict[str, Object] = {
    "Crontab": crontab(replicas=1),
    "CustomResourceDefinition": definition(),
    "Namespace": {},
    "Node": {"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}, "status": {}},
    "Pod": TEMPLATE,
    "Service": {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}},
    "EndpointSlice": {
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["127.9.64.2"], "conditions": {"ready": True}}],
        "ports": [{"name": "", "port": 80}],
    },
    "ReplicaSet": WORKLOAD,
    "Deployment": WORKLOAD,
    "ConfigMap": {"data": {"a": "b"}, "binaryData": {"c": "ZA=="}},
    "Secret": {"data": {"a": "YQ=="}, "stringData": {"b": "c"}, "type": "Opaque"},
    "ServiceAccount": {"secrets": [{"name": "a"}]},
    "Event": {
        "involvedObject": {"kind": "Pod", "name": "a", "namespace": "default"},
        "reason": "R",
        "type": "Normal",
        "firstTimestamp": "2020-01-01T00:00:00Z",
    },
    "Lease": {"spec": {"holderIdentity": "me", "leaseDurationSeconds": 3}},
}
JUNK: list[Any] = [
    None, "", "x", 0, -1, 1, 2**31, 2**63 - 1, 1.5, True, [], {}, [None], [{}], {"": None},
    {"a": "b"}, ["a", 1], "a/b/c", "é" * 70, "x" * 300, "\x00", "-", "127.0.0.1", "::1", "1e400",
    "{}", {"kind": "Pod"},
]  # fmt: skip
QUERIES = [
    "", "dryRun=All", "fieldValidation=Strict", "fieldValidation=Ignore", "limit=1", "limit=x",
    "watch=true&timeoutSeconds=x", "labelSelector=,", "labelSelector=a in (", "continue=%00",
    "fieldSelector=a%3D%3D", "resourceVersion=-1", "resourceVersion=1", "gracePeriodSeconds=x",
    "resourceVersionMatch=Exact&resourceVersion=1", "propagationPolicy=x", "pretty=true",
]  # fmt: skip
TYPES = [
    "application/json", "application/yaml", "application/vnd.kubernetes.protobuf", "text/plain",
    "application/merge-patch+json", "application/json-patch+json",
    "application/strategic-merge-patch+json", "application/apply-patch+yaml", "",
]  # fmt: skip


def body_of(kind: Kind, name: str) -> Object:
    known = BODIES.get(kind.kind) if kind != EVENTS_EVENT else None
    body: Object = orjson.loads(orjson.dumps(smallest(kind) if known is None else known))
    own = meta.name(body)  # of a few kinds it follows from the rest
    body.setdefault("metadata", {})["name"] = name if own in ("", "a") else own
    return body


def damage(value: Any, rng: random.Random, depth: int = 0) -> Any:
    """A copy in which one place is something else."""
    if depth and rng.random() < 0.25:
        return rng.choice(JUNK)
    if isinstance(value, dict) and value:
        name = rng.choice(list(value))
        if rng.random() < 0.1:
            return {**value, rng.choice(("", "unknown", "$patch", "metadata")): rng.choice(JUNK)}
        return {**value, name: damage(value[name], rng, depth + 1)}
    if isinstance(value, list) and value:
        index = rng.randrange(len(value))
        return [*value[:index], damage(value[index], rng, depth + 1), *value[index + 1 :]]
    return rng.choice(JUNK)


def patch_of(rng: random.Random, body: Object) -> Any:
    if rng.random() < 0.4:
        path = rng.choice(("/metadata/name", "/spec", "/spec/containers/-", "", "/data/~2", "x"))
        operation = rng.choice(("add", "remove", "replace", "test", "move", "nonsense"))
        return [{"op": operation, "path": path, "value": rng.choice(JUNK), "from": "/metadata"}]
    return damage(body, rng)


def encode(value: Any, rng: random.Random) -> bytes:
    body = orjson.dumps(value)
    if rng.random() < 0.1:
        cut = rng.randrange(len(body) + 1)
        body = body[:cut] + bytes(rng.randrange(256) for _ in range(rng.randrange(8)))
    return body


async def test_damaged_requests_for_a_custom_kind_get_a_status(api: Api) -> None:
    await define(api)
    resource = api.core.catalogue.find("stable.example.com", "v1", "crontabs")
    assert resource is not None
    await check_damaged_requests(api, resource)


@pytest.mark.parametrize("resource", tuple(CATALOGUE), ids=lambda each: each.kind.resource)
async def test_damaged_requests_get_a_status(api: Api, resource: Resource) -> None:
    await check_damaged_requests(api, resource)


async def check_damaged_requests(api: Api, resource: Resource) -> None:
    kind = resource.kind
    rng = random.Random(kind.kind)
    namespace = "default" if kind.namespaced else ""
    reply = await api.post(kind.path(namespace), body_of(kind, "good"))
    assert reply.status == 201, reply.body
    good = meta.name(reply.json)
    subresources = ["", "", "", *resource.subresources, "nonsense"]
    for _ in range(100):
        method = rng.choice(("POST", "POST", "PUT", "PATCH", "PATCH", "DELETE", "GET", "OPTIONS"))
        body = body_of(kind, rng.choice(("good", "new")))
        name = "" if method == "POST" and rng.random() < 0.7 else good
        path = kind.path(namespace, name, rng.choice(subresources) if name else "")
        sent = patch_of(rng, body) if method == "PATCH" else damage(body, rng)
        encoded = b"" if method in ("GET", "OPTIONS") else encode(sent, rng)
        reply = await api.ask(
            method,
            f"{path}?{rng.choice(QUERIES)}",
            encoded,
            content_type=TYPES[0] if rng.random() < 0.6 else rng.choice(TYPES),
        )
        request = f"{method} {path} {encoded!r}: {reply.body[:500]!r}"
        assert reply.status != 500, request
        if reply.status >= 400:
            assert reply.json["kind"] == "Status", request
            assert reply.json["code"] == reply.status, request
            assert reply.json["message"], request
        if method == "DELETE" and reply.status == 200:
            await api.post(kind.path(namespace), body_of(kind, "good"))


@pytest.mark.parametrize("resource", tuple(CATALOGUE), ids=lambda each: each.kind.resource)
async def test_objects_that_lack_a_part_get_a_status(api: Api, resource: Resource) -> None:
    kind = resource.kind
    path = kind.path("default")
    whole = body_of(kind, "a")
    parts = [(part, ()) for part in whole] + [
        (part, (name,)) for part in ("metadata", "spec") for name in whole.get(part) or ()
    ]
    for part, below in parts:
        for value in (None, {}, []):
            body = {**whole, part: {**whole[part], below[0]: value} if below else value}
            for method, where in (("POST", path), ("PUT", f"{path}/a")):
                reply = await api.ask(method, f"{where}?dryRun=All", body)
                assert reply.status != 500, f"{method} {orjson.dumps(body)!r}"
