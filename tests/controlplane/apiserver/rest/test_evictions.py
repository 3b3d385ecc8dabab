"""Evictions that are not carried out leave the pod and its budget as they are."""

import pytest

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api, pod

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
