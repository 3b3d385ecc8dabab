"""The metadata that a write of `/status` or `/finalize` changes along."""

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.smallest import smallest

HOLD = "example.com/hold"
METADATA: Object = {
    "annotations": {"a": "b"},
    "labels": {"a": "b"},
    "finalizers": [HOLD],
    "ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "a", "uid": "a"}],
}


async def held(api: Api, kind: Kind) -> Object:
    """A deleted object that waits for a finalizer."""
    await api.create(
        kind.path("default"), smallest(kind) | {"metadata": {"name": "a", "finalizers": [HOLD]}}
    )
    deleted: Object = (await api.delete(kind.path("default", "a"))).json
    return deleted


@pytest.mark.parametrize(
    ("kind", "ignored"),
    [
        (kinds.SERVICE, set()),
        (kinds.NODE, set()),
        (kinds.STATEFUL_SET, set()),
        (kinds.POD, {"ownerReferences"}),
        (kinds.DEPLOYMENT, {"labels"}),
        (kinds.FLOW_SCHEMA, set(METADATA)),
    ],
)
async def test_metadata_is_written_with_the_status(api: Api, kind: Kind, ignored: set[str]) -> None:
    await api.create(kind.path("default"), smallest(kind))
    written = (await api.patch(f"{kind.path('default', 'a')}/status", {"metadata": METADATA})).json
    assert {field for field in METADATA if field not in written["metadata"]} == ignored


async def test_a_load_balancers_controller_lets_its_service_go_through_the_status(api: Api) -> None:
    path = kinds.SERVICE.path("default", "a")
    await held(api, kinds.SERVICE)
    await api.patch(f"{path}/status", {"metadata": {"finalizers": None}})
    assert (await api.get(path)).status == 404


@pytest.mark.parametrize("kind", [kinds.SERVICE, kinds.INGRESS])
@pytest.mark.parametrize(
    "metadata", [{"labels": {"a b": "c"}}, {"finalizers": [HOLD, "example.com/more"]}]
)
async def test_it_is_validated_as_in_any_update(api: Api, kind: Kind, metadata: Object) -> None:
    await held(api, kind)
    reply = await api.patch(f"{kind.path('default', 'a')}/status", {"metadata": metadata})
    assert reply.status == 422


async def test_finalize_frees_a_namespace_of_both_sorts_of_finalizer(api: Api) -> None:
    path = kinds.NAMESPACE.path("", "a")
    stuck = await held(api, kinds.NAMESPACE) | {"spec": {}}
    stuck["metadata"]["finalizers"] = [HOLD, "example.com/more"]
    assert (await api.put(f"{path}/finalize", stuck)).status == 422
    stuck["metadata"]["finalizers"] = []
    assert (await api.put(f"{path}/finalize", stuck)).status == 200
    assert (await api.get(path)).status == 404
