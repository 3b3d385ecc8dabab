"""An object of each kind with every field that its schema has goes through every kind of write."""

import itertools
from collections.abc import Callable, Iterator
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.request.negotiation import PROTOBUF
from podling.controlplane.apiserver.resources.record import Resource
from podling.kube import protobuf
from podling.kube.encoding import protobuf_encoder
from podling.kube.kinds import (
    CUSTOM_RESOURCE_DEFINITION,
    FLOW_SCHEMA,
    VALIDATING_ADMISSION_POLICY,
    Kind,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.custom_resources.definitions import until
from tests.controlplane.apiserver.largest import largest

pytestmark = [pytest.mark.release, pytest.mark.whole_api]

RESOURCES = tuple(CATALOGUE)
CHANGES: dict[str, Callable[[str], Any]] = {
    "json-patch": lambda value: [{"op": "add", "path": "/metadata/labels/b", "value": value}],
    "merge-patch": lambda value: {"metadata": {"labels": {"b": value}}},
    "strategic-merge-patch": lambda value: {"metadata": {"labels": {"b": value}}},
}
VOLATILE = ("creationTimestamp", "managedFields", "resourceVersion", "uid")
SET_BY_SERVER = {
    "CertificateSigningRequest": ("spec.extra", "spec.groups", "spec.uid", "spec.username"),
    "Secret": ("stringData",),
}
"""What a client may send, but never finds again."""
NOT_IN_PROTOBUF = {
    "StatefulSet": ("spec.volumeClaimTemplates[0].apiVersion", "spec.volumeClaimTemplates[0].kind")
}


@pytest.mark.parametrize("resource", RESOURCES, ids=lambda each: each.kind.resource)
async def test_the_largest_object_is_kept_whole(api: Api, resource: Resource) -> None:
    kind, sent = resource.kind, largest(resource.kind)
    collection, path = kind.path("default"), kind.path("default", meta.name(sent))
    tried = await api.post(
        f"{collection}?dryRun=All", protobuf_encoder.encode(sent), content_type=PROTOBUF
    )
    assert tried.status == 201, tried.json["message"]
    created = await api.create(collection, sent)
    assert list(lost(sent, created, SET_BY_SERVER.get(kind.kind, ()))) == []
    assert differences(stable(tried.json), stable(created)) == []
    created = await settled(api, kind, created)
    assert (await api.get(path)).json == created
    decoded = protobuf.decode((await api.get(path, accept=PROTOBUF)).body)
    assert list(lost(decoded, created)) == []
    assert list(lost(created, decoded, NOT_IN_PROTOBUF.get(kind.kind, ()))) == []


@pytest.mark.parametrize("resource", RESOURCES, ids=lambda each: each.kind.resource)
async def test_what_changes_nothing_writes_nothing(api: Api, resource: Resource) -> None:
    kind, sent = resource.kind, largest(resource.kind)
    path = kind.path("default", meta.name(sent))
    created = await settled(api, kind, await api.create(kind.path("default"), sent))
    whole = [{"op": "replace", "path": "", "value": created}]
    assert (await api.put(path, created)).json == created
    assert (await api.patch(path, whole, "json-patch")).json == created
    for patch_type in ("merge-patch", "strategic-merge-patch"):
        assert (await api.patch(path, created, patch_type)).json == created

    applied = await api.apply(path, sent)
    assert applied.status == 200, applied.json["message"]
    assert differences(stable(applied.json), stable(created)) == []
    assert (await api.apply(path, sent)).json == applied.json


@pytest.mark.parametrize("resource", RESOURCES, ids=lambda each: each.kind.resource)
async def test_a_patch_changes_what_it_names(api: Api, resource: Resource) -> None:
    kind, sent = resource.kind, largest(resource.kind)
    path = kind.path("default", meta.name(sent))
    expected = await settled(api, kind, await api.create(kind.path("default"), sent))
    for patch_type, change in CHANGES.items():
        patched = await api.patch(path, change(patch_type), patch_type)
        assert patched.status == 200, patched.json["message"]
        expected["metadata"]["labels"]["b"] = patch_type
        if kind.kind == "EndpointSlice":  # Its labels count as a change of its contents.
            expected["metadata"]["generation"] += 1
        assert differences(stable(patched.json), stable(expected)) == []


async def settled(api: Api, kind: Kind, created: Object) -> Object:
    """Return an object once the server has written its status, if it does that for the kind."""
    if kind in (FLOW_SCHEMA, VALIDATING_ADMISSION_POLICY):
        query = f"watch=true&fieldSelector=metadata.name={meta.name(created)}"
        watching = await api.watch(f"{kind.path('')}?{query}")
        for count in itertools.count(1):
            _, latest = (await watching.events(count))[-1]
            if latest.get("status"):
                return latest
    if kind != CUSTOM_RESOURCE_DEFINITION:
        return created
    return await until(api, meta.name(created), "Established")


def differences(one: Any, other: Any) -> list[str]:
    return [*lost(one, other), *lost(other, one)]


def lost(sent: Any, got: Any, expected: tuple[str, ...] = (), path: str = "") -> Iterator[str]:
    """What was sent, but is not there as it was."""
    if path in expected:
        return
    if isinstance(sent, dict) and isinstance(got, dict):
        for key, value in sent.items():
            yield from lost(value, got.get(key), expected, f"{path}.{key}".lstrip("."))
    elif isinstance(sent, list) and isinstance(got, list) and len(sent) <= len(got):
        for index, value in enumerate(sent):
            yield from lost(value, got[index], expected, f"{path}[{index}]")
    elif sent != got:
        yield f"{path}: {orjson.dumps(sent).decode()} became {orjson.dumps(got).decode()}"


def stable(obj: Object) -> Object:
    """A copy without what each write or creation makes again; a Job's labels have its uid."""
    uid = orjson.dumps(meta.uid(obj))
    result: Object = orjson.loads(orjson.dumps(obj).replace(uid, b'"uid"'))
    for field in VOLATILE:
        result["metadata"].pop(field, None)
    return result
