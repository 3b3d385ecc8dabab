"""What a client in Go reads and writes back is no change, though its types add zero values."""

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.apiserver.strategies.trying import Changes, changed

CPU = {"containerName": "main", "resource": "limits.cpu"}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
FILES = {"items": [{"path": "cpu", "resourceFieldRef": CPU}]}
POD_SPECS: dict[Kind, str] = {
    kinds.POD: "spec",
    kinds.DEPLOYMENT: "spec.template.spec",
    kinds.JOB: "spec.template.spec",
}
WRITTEN = {
    "containers.0.env": [{"name": "GOMAXPROCS", "valueFrom": {"resourceFieldRef": CPU}}],
    "volumes": [
        {"name": "a", "downwardAPI": FILES},
        {"name": "b", "projected": {"sources": [{"downwardAPI": FILES}]}},
        {"name": "c", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}},
    ],
}
ADDED = {
    "containers.0.env.0.valueFrom.resourceFieldRef.divisor": "0",
    "volumes.0.downwardAPI.items.0.resourceFieldRef.divisor": "0",
    "volumes.1.projected.sources.0.downwardAPI.items.0.resourceFieldRef.divisor": "0",
    "volumes.2.ephemeral.volumeClaimTemplate.metadata": {},
}


def below(path: str, changes: Changes) -> Changes:
    return {f"{path}.{field}": value for field, value in changes.items()}


@pytest.mark.parametrize(
    ("kind", "written", "added"),
    [
        *((kind, below(at, WRITTEN), below(at, ADDED)) for kind, at in POD_SPECS.items()),
        (kinds.CRON_JOB, {}, {"spec.jobTemplate.metadata": {}}),
        (
            kinds.ENDPOINT_SLICE,
            {"endpoints": [{"addresses": ["10.0.0.1"]}]},
            {"endpoints.0.conditions": {}},
        ),
    ],
    ids=lambda each: getattr(each, "kind", ""),
)
async def test_zero_values_change_nothing(
    api: Api, kind: Kind, written: Changes, added: Changes
) -> None:
    path, manifest = kind.path("default", "a"), changed(smallest(kind), written)
    created = (await api.apply(path, manifest)).json
    assert created["kind"] == kind.kind, created["message"]
    assert (await api.put(path, changed(created, added))).json == created
    assert (await api.apply(path, manifest)).json == created


async def test_a_client_that_does_not_know_of_pod_level_resources_leaves_them(api: Api) -> None:
    manifest = changed(smallest(kinds.POD), {"spec.resources.limits.cpu": "1"})
    created = await api.create(kinds.POD.path("default"), manifest)
    reply = await api.put(
        kinds.POD.path("default", "a"), changed(created, {"spec.resources": None})
    )
    assert reply.json["spec"] == created["spec"]
