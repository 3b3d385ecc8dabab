"""What a budget is taken to allow while victims end; no controller keeps it up to date here."""

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import node, pod
from tests.controlplane.scheduler.rig import Server, make, scheduling_with, until_pods
from tests.waiting import until

CORE, DB = {"cpu": "1"}, {"app": "db"}
BUDGET = {
    "metadata": {"name": "db", "namespace": "default"},
    "spec": {"selector": {"matchLabels": DB}},
    "status": {"disruptionsAllowed": 1},
}


def terminating(pods: dict[str, Object]) -> set[str]:
    return {name for name, each in pods.items() if meta.is_deleting(each)}


@pytest.mark.parametrize(
    ("news", "second"),
    [
        pytest.param({}, "web", id="it has not heard of the victim"),
        pytest.param({"expectedPods": 3}, "db2", id="it has, and still allows one"),
    ],
)
async def test_a_victim_is_taken_from_its_budget_once(news: Object, second: str) -> None:
    async with Server() as server:
        client, kind = Client(server, user_agent="test"), kinds.POD_DISRUPTION_BUDGET
        await server.store(kind, BUDGET)
        for priority, name in enumerate(("db1", "db2", "web")):
            labels = {} if name == "web" else DB
            running = pod(name, requests=CORE, labels=labels, nodeName=name, priority=priority)
            await make(client, node(name, cpu="1"), running)
        async with scheduling_with(client) as informers:
            await make(client, pod("one", requests=CORE, priority=9))
            await until_pods(client, lambda pods: terminating(pods) == {"db1"}, "a first victim")
            if news:
                await client.patch(kind, "db", {"status": news}, "default", subresource="status")
            now = await client.get(kind, "db", "default")
            budgets = informers.informer(kind)
            await until(lambda: budgets.get("default/db") == now, "the budget is known")
            await make(client, pod("two", requests=CORE, priority=9))
            await until_pods(client, lambda pods: len(terminating(pods)) == 2, "a second victim")
            assert meta.is_deleting(await client.get(kinds.POD, second, "default"))


async def test_a_pod_that_is_being_evicted_is_the_cheapest_victim() -> None:
    status = {"disruptionsAllowed": 0, "disruptedPods": {"db": "2026-01-01T00:00:00Z"}}
    async with Server() as server:
        client = Client(server, user_agent="test")
        await server.store(kinds.POD_DISRUPTION_BUDGET, BUDGET | {"status": status})
        web = pod("web", requests=CORE, nodeName="n1", priority=1)
        await make(client, node(cpu="2"), pod("db", requests=CORE, labels=DB, nodeName="n1"), web)
        async with scheduling_with(client):
            await make(client, pod("high", requests=CORE, priority=9))
            await until_pods(client, lambda pods: bool(terminating(pods)), "a victim")
            assert meta.is_deleting(await client.get(kinds.POD, "db", "default"))
