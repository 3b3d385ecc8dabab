"""What a request says about a write holds for every verb and every subresource."""

from dataclasses import dataclass
from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api, Reply
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.apiserver.strategies.trying import Changes, changed

CONTENT_TYPES = {
    "PUT": "application/json",
    "PATCH": "application/merge-patch+json",
    "APPLY": "application/apply-patch+yaml",
}
SCALE: Object = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "a"}}
BODIES: dict[str, Object] = {
    "scale": SCALE,
    "binding": {"metadata": {"name": "a"}, "target": {"name": "node-1"}},
    "eviction": {"metadata": {"name": "a"}},
}
"""Of the subresources that are not views of the object itself."""
APPROVED = [{"type": "Approved", "status": "True"}]
RESIZED = {"spec.containers.0.resources": {"requests": {"cpu": "0"}}}
"""A request of zero keeps the pod in its QoS class."""


@dataclass(frozen=True)
class Write:
    """A request that changes an object which is there."""

    method: str
    kind: Kind
    subresource: str
    changes: Changes

    def __str__(self) -> str:
        return f"{self.method} {self.kind.plural}/{self.subresource}"

    async def send(self, api: Api, query: str = "", **preconditions: str) -> Reply:
        path = f"{self.kind.path('default', 'a')}/{self.subresource}".rstrip("/")
        url = f"{path}?fieldManager=writer{query}"
        body = changed(BODIES.get(self.subresource) or smallest(self.kind), self.changes)
        if self.method == "DELETE":
            return await api.delete(url, {"preconditions": preconditions})
        if self.subresource == "eviction":
            return await api.post(url, body | {"deleteOptions": {"preconditions": preconditions}})
        body["metadata"] |= preconditions
        if self.method == "APPLY":
            return await api.ask(
                "PATCH", f"{url}&force=true", body, content_type=CONTENT_TYPES["APPLY"]
            )
        content_type = CONTENT_TYPES.get(self.method, "application/json")
        return await api.ask(self.method, url, body, content_type=content_type)


UPDATES = [
    Write(method, *row)
    for method in CONTENT_TYPES
    for row in (
        (kinds.SERVICE, "", {"spec.type": "NodePort"}),
        (kinds.DEPLOYMENT, "status", {"status.replicas": 2}),
        (kinds.DEPLOYMENT, "scale", {"spec.replicas": 2}),
        (kinds.POD, "resize", RESIZED),
        (
            kinds.POD,
            "ephemeralcontainers",
            {"spec.ephemeralContainers": [{"name": "debug", "image": "a"}]},
        ),
        (kinds.CERTIFICATE_SIGNING_REQUEST, "approval", {"status.conditions": APPROVED}),
    )
] + [Write("PUT", kinds.NAMESPACE, "finalize", {"spec.finalizers": ["example.com/hold"]})]
WRITES = [
    *UPDATES,
    Write("POST", kinds.POD, "binding", {}),
    Write("POST", kinds.POD, "eviction", {}),
    Write("DELETE", kinds.SERVICE, "", {}),
    Write("DELETE", kinds.NAMESPACE, "", {}),
]


async def create(api: Api, kind: Kind) -> Object:
    return await api.create(kind.path("default"), smallest(kind))


def test_no_subresource_that_writes_is_left_out() -> None:
    writing = {
        part.name
        for resource in CATALOGUE
        for part in resource.served_subresources
        if part.verbs != ("get",) and not part.kind.endswith("Options")
    }
    assert writing - {write.subresource for write in WRITES} == {"token"}


@pytest.mark.parametrize("write", WRITES, ids=str)
async def test_a_write_heeds_its_options(api: Api, write: Write) -> None:
    created, revision = await create(api, write.kind), api.storage.revision
    tried = await write.send(api, "&dryRun=All")
    assert tried.status in (200, 201), tried.json["message"]
    assert (await write.send(api, uid="another")).status == 409
    assert (await write.send(api, resourceVersion="1")).status == 409
    assert api.storage.revision == revision

    version = meta.resource_version(created)
    done = await write.send(api, uid=meta.uid(created), resourceVersion=version)
    assert done.status == tried.status, done.json["message"]
    assert api.storage.revision > revision
    if write in UPDATES:
        entries = (await api.get(write.kind.path("default", "a"))).json["metadata"]["managedFields"]
        managers = {(entry["manager"], entry.get("subresource", "")) for entry in entries}
        assert ("writer", write.subresource) in managers


@pytest.mark.parametrize("write", UPDATES, ids=str)
async def test_a_body_about_another_object_is_refused(api: Api, write: Write) -> None:
    await create(api, write.kind)
    assert (await write.send(api, name="another")).status == 400


@pytest.mark.parametrize(
    ("method", "name", "body"),
    [
        ("POST", "", smallest(kinds.SERVICE, "b")),
        ("PUT", "b", smallest(kinds.SERVICE, "b")),
        ("APPLY", "b", smallest(kinds.SERVICE, "b")),
        ("DELETE", "", None),
    ],
)
async def test_a_dry_run_creates_nothing_and_empties_no_collection(
    api: Api, method: str, name: str, body: Any
) -> None:
    await create(api, kinds.SERVICE)
    revision = api.storage.revision
    url = f"{kinds.SERVICE.path('default', name)}?dryRun=All&fieldManager=writer"
    content_type = CONTENT_TYPES.get(method, "application/json")
    reply = await api.ask(method.replace("APPLY", "PATCH"), url, body, content_type=content_type)
    assert reply.status in (200, 201), reply.json["message"]
    assert api.storage.revision == revision
