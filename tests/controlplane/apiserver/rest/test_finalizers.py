"""Finalizers that are removed through `/status` or `/finalize` let their object go."""

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.smallest import smallest

HOLD = "example.com/hold"


async def held(api: Api, kind: Kind) -> Object:
    """A deleted object that waits for a finalizer."""
    await api.create(
        kind.path("default"), smallest(kind) | {"metadata": {"name": "a", "finalizers": [HOLD]}}
    )
    deleted: Object = (await api.delete(kind.path("default", "a"))).json
    return deleted


async def test_a_load_balancers_controller_lets_its_service_go_through_the_status(api: Api) -> None:
    path = kinds.SERVICE.path("default", "a")
    await held(api, kinds.SERVICE)
    await api.patch(f"{path}/status", {"metadata": {"finalizers": None}})
    assert (await api.get(path)).status == 404


async def test_finalize_frees_a_namespace_of_both_sorts_of_finalizer(api: Api) -> None:
    path = kinds.NAMESPACE.path("", "a")
    stuck = await held(api, kinds.NAMESPACE) | {"spec": {}}
    stuck["metadata"]["finalizers"] = [HOLD, "example.com/more"]
    assert (await api.put(f"{path}/finalize", stuck)).status == 422
    stuck["metadata"]["finalizers"] = []
    assert (await api.put(f"{path}/finalize", stuck)).status == 200
    assert (await api.get(path)).status == 404
