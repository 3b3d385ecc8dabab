"""Evictions that are not carried out leave the pod and its budget as they are."""

from collections.abc import Awaitable, Callable

import pytest

from podling.controlplane.apiserver.storage.interface import GetResult
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api, running_api
from tests.manifests import pod

BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
RUNNING = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
ONE_MAY_GO = {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 1}


@pytest.mark.parametrize(
    ("query", "options", "status", "evicted"),
    [
        ("", {}, 201, True),
        ("?dryRun=All", {}, 201, False),
        ("?dryRun=All", {"gracePeriodSeconds": 0}, 201, False),
        ("", {"dryRun": ["All"]}, 201, False),
        ("", {"preconditions": {"uid": "of-an-earlier-pod"}}, 409, False),
        ("", {"preconditions": {"resourceVersion": "1"}}, 409, False),
    ],
)
async def test_pod_and_budget_change_together_or_not_at_all(
    api: Api, query: str, options: Object, status: int, evicted: bool
) -> None:
    await api.create(PODS, pod("a", nodeName="node-1"))
    await api.create(BUDGETS, {"metadata": {"name": "all"}, "spec": {"selector": {}}})
    before = {
        url: (await api.patch(f"{url}/status", {"status": state})).json
        for url, state in ((f"{PODS}/a", RUNNING), (f"{BUDGETS}/all", ONE_MAY_GO))
    }
    await api.reached()
    eviction = {"metadata": {"name": "a"}, "deleteOptions": options}
    assert (await api.post(f"{PODS}/a/eviction{query}", eviction)).status == status
    assert [(await api.get(url)).json != obj for url, obj in before.items()] == [evicted] * 2


class Overtaken(MemoryStorage):
    """A store in which something happens right after the next read of a pod."""

    meanwhile: Callable[[], Awaitable[object]] | None = None

    async def get(self, key: bytes) -> GetResult:
        found = await super().get(key)
        if b"/pods/" in key and (meanwhile := self.meanwhile):
            self.meanwhile = None
            await meanwhile()
        return found


@pytest.mark.parametrize("phase", ["Pending", "Running"])
@pytest.mark.parametrize(("news", "status"), [(RUNNING, 429), ({"message": "pulling"}, 201)])
async def test_a_pod_that_turns_ready_during_its_eviction_is_protected(
    phase: str, news: Object, status: int
) -> None:
    spec = {"selector": {}, "unhealthyPodEvictionPolicy": "AlwaysAllow"}
    storage = Overtaken()
    async with running_api(storage) as api:
        await api.create(PODS, pod("a", nodeName="node-1"))
        await api.create(BUDGETS, {"metadata": {"name": "all"}, "spec": spec})
        await api.patch(f"{PODS}/a/status", {"status": {"phase": phase}})
        await api.reached()
        storage.meanwhile = lambda: api.patch(f"{PODS}/a/status", {"status": news})
        assert (await api.post(f"{PODS}/a/eviction", {"metadata": {"name": "a"}})).status == status
        metadata = (await api.get(f"{PODS}/a")).json["metadata"]
        assert ("deletionTimestamp" in metadata) == (status == 201)
