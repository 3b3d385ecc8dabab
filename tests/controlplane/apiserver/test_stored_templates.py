"""A workload that an earlier release accepted gets its pods, although it is now invalid."""

import orjson
import pytest

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube import kinds
from podling.kube.objects import errors, meta
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.apiserver.strategies.trying import changed, created
from tests.controlplane.controllers.world import running

SPREADING = {"maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "ScheduleAnyway"}
POD = {
    "spec.template.spec.runtimeClassName": "",
    "spec.template.spec.topologySpreadConstraints": [SPREADING | {"nodeTaintsPolicy": ""}],
}
CLAIM = changed(smallest(kinds.PERSISTENT_VOLUME_CLAIM), {"spec.volumeMode": ""})
WORKLOADS = {
    kinds.DEPLOYMENT: POD,
    kinds.STATEFUL_SET: POD | {"spec.volumeClaimTemplates": [CLAIM]},
    kinds.CRON_JOB: {"spec.concurrencyPolicy": "Forbid", "spec.schedule": "@yearly"}
    | {f"spec.jobTemplate.{path}": value for path, value in POD.items()},
}


@pytest.mark.parametrize("kind", WORKLOADS, ids=lambda kind: kind.kind)
async def test_an_invalid_template_stays_in_force(kind):
    stored = created(kind, WORKLOADS[kind] | {"metadata.creationTimestamp": "2020-02-02T00:00:00Z"})
    storage = MemoryStorage()
    async with running(storage=storage) as cluster:
        with pytest.raises(errors.Invalid, match="runtimeClassName"):
            await cluster.make(kind, stored)
        key = CATALOGUE.of(kind).storage_key("default", "a")
        await storage.put(key, orjson.dumps(stored), expected_revision=0)
        cluster.run_pods()
        await cluster.until("there is a pod", lambda: cluster.list(kinds.POD))
        [first] = await cluster.list(kinds.POD)

        metadata = {"labels": {"new": "label"}, "finalizers": ["example.com/hold"]}
        written = await cluster.patch(kind, "a", {"metadata": metadata, "spec": stored["spec"]})
        assert meta.generation(written) == 1
        if kind == kinds.CRON_JOB:
            return
        await cluster.patch(kind, "a", {"spec": {"replicas": 2}})

        async def is_scaled():
            return (await cluster.get(kind, "a"))["status"].get("updatedReplicas") == 2

        await cluster.until("there are two pods of the template", is_scaled)
        assert meta.uid(first) in map(meta.uid, await cluster.list(kinds.POD))
        claims = await cluster.list(kinds.PERSISTENT_VOLUME_CLAIM)
        modes = ["Filesystem"] * 2 if kind == kinds.STATEFUL_SET else []
        assert [each["spec"]["volumeMode"] for each in claims] == modes
