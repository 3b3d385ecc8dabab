"""How many pods a budget lets go, and evictions that ask it, against the real API server."""

import asyncio
from typing import Any

import pytest

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.controllers.apps import disruption
from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, timestamps
from podling.kube.objects.errors import TooManyRequests
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import deployment, metadata, pod
from tests.controlplane.controllers.simulated import simulated
from tests.controlplane.controllers.world import World, running
from tests.manifests import an_owner
from tests.twin import objects as a

NOW = 10_000.0


def budget(status: Object | None = None, **spec: Any) -> Object:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata("web", generation=1),
        "spec": {"selector": {"matchLabels": {"app": "web"}}, **spec},
        "status": status or {},
    }


@pytest.mark.parametrize(
    ("spec", "expected", "desired", "allowed"),
    [
        ({"minAvailable": 2}, None, 2, 1),
        ({}, None, 0, 0),
        ({"minAvailable": 4}, None, 4, 0),
        ({"minAvailable": "50%"}, 5, 3, 0),
        ({"maxUnavailable": 1}, 3, 2, 1),
        ({"maxUnavailable": "34%"}, 3, 1, 2),
        ({"maxUnavailable": 9}, 3, 0, 3),
    ],
)
def test_what_a_budget_allows(
    spec: Object, expected: int | None, desired: int, allowed: int
) -> None:
    pods = [pod(name) for name in "abc"]
    status = disruption.plan_status(budget(**spec), pods, expected, NOW)
    assert (status["desiredHealthy"], status["disruptionsAllowed"]) == (desired, allowed)
    assert conditions.is_true(status["conditions"], "DisruptionAllowed") is (allowed > 0)


def test_a_pod_that_is_about_to_go_is_not_counted_unless_it_stays() -> None:
    marked = {"a": timestamps.format_time(NOW - 5), "b": timestamps.format_time(NOW - 500)}
    old = {"disruptedPods": marked}
    pods = [pod("a"), pod("b"), pod("c", deleting=True)]
    status = disruption.plan_status(budget(old, minAvailable=1), pods, None, NOW)
    assert status["currentHealthy"] == 1
    assert status["disruptedPods"].keys() == {"a"}


async def evict(world: World, name: str) -> None:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    await world.client.create_subresource(kinds.POD, name, "eviction", eviction, "default")


@pytest.mark.release
async def test_evictions_wait_for_a_budget_however_many_come_at_once() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(3))
        await world.until_counts("web", availableReplicas=3)
        await world.make(kinds.POD_DISRUPTION_BUDGET, budget(maxUnavailable=1))

        async def allows(count: int) -> bool:
            found = await world.get(kinds.POD_DISRUPTION_BUDGET, "web")
            return bool(found["status"]["disruptionsAllowed"] == count)

        await world.until("one may go", lambda: allows(1))
        names = [meta.name(one) for one in await world.list(kinds.POD)]
        outcomes = await asyncio.gather(
            *(evict(world, name) for name in names), return_exceptions=True
        )
        refused = [one for one in outcomes if isinstance(one, TooManyRequests)]
        assert (len(refused), outcomes.count(None)) == (2, 1)
        assert refused[0].causes[0]["reason"] == "DisruptionBudget"
        await world.until("another may go", lambda: allows(1))


@pytest.mark.release
@simulated()
async def test_a_custom_kind_that_is_named_like_a_workload_is_asked_for_its_scale(
    user: User,
) -> None:
    custom = Kind("example.com", "v1", "StatefulSet", "statefulsets", True)
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"scale": scale}}
    definition = {
        "group": custom.group,
        "scope": "Namespaced",
        "names": {"kind": custom.kind, "plural": custom.plural},
        "versions": [version | {"schema": {"openAPIV3Schema": schema}}],
    }
    await user.create(kinds.CUSTOM_RESOURCE_DEFINITION, "statefulsets.example.com", definition)
    await asyncio.sleep(10)
    owner = meta.controller_reference(await user.create(custom, "db", {"replicas": 5}))
    owned = {"labels": {"app": "db"}, "ownerReferences": [owner]}
    await user.create(kinds.POD, "db-0", specs.pod(), metadata=owned)
    await user.create(kinds.POD_DISRUPTION_BUDGET, "db", specs.selecting("db", maxUnavailable=1))
    await user.until_status(kinds.POD_DISRUPTION_BUDGET, "db", expectedPods=5)


@pytest.mark.release
@simulated()
async def test_a_pod_that_was_not_disrupted_after_all_says_so(user: User) -> None:
    await user.create(kinds.POD, "web", specs.pod())
    await user.until_condition(kinds.POD, "web", "Ready")
    pod_ = user.state.get(kinds.POD, "web")
    now = timestamps.parse_time(meta.metadata(pod_)["creationTimestamp"])
    target = conditions.set_condition((), "DisruptionTarget", "True", "Preempted", "", now)
    await user.client.patch(
        kinds.POD,
        "web",
        {"status": {"conditions": target}},
        "default",
        content_type=STRATEGIC_MERGE_PATCH,
        subresource="status",
    )
    await asyncio.sleep(100)
    assert conditions.status_of(user.state.get(kinds.POD, "web"), "DisruptionTarget") == "True"
    await user.until_condition(kinds.POD, "web", "DisruptionTarget", "False")


async def test_a_stored_selector_that_cannot_be_read_is_reported() -> None:
    """Such as one that an earlier version accepted."""
    storage = MemoryStorage()
    async with running(storage=storage) as world:
        await world.make(kinds.POD_DISRUPTION_BUDGET, budget(minAvailable=1))
        key = b"/registry/poddisruptionbudgets/default/web"

        async def spoil() -> bool:
            stored = (await storage.get(key)).kv
            assert stored is not None
            value = stored.value.replace(b'"app":"web"', b'"app":"no value"')
            assert value != stored.value
            written = await storage.put(key, value, expected_revision=stored.mod_revision)
            return written.succeeded

        await world.until("it is stored", spoil)

        async def reported() -> bool:
            found = await world.get(kinds.POD_DISRUPTION_BUDGET, "web")
            condition = conditions.find(found["status"].get("conditions"), "DisruptionAllowed")
            return bool(condition and condition["reason"] == "SyncFailed")

        await world.until("its condition says so", reported)

        async def said() -> bool:
            events = await world.list(kinds.EVENT)
            return any(
                each["reason"] == "NoPods" and "Failed to get pods" in each["message"]
                for each in events
            )

        await world.until("an Event says so", said)


BUDGET = "PodDisruptionBudget/web"


def test_the_whole_status_keeps_the_time_of_its_condition_and_only_recent_evictions() -> None:
    ages = {"recent": 119, "lapsed": 120, "going": 1, "gone": 1}
    marked = {name: format_time(NOW - age) for name, age in ages.items()}
    known = {"type": "DisruptionAllowed", "status": "True", "lastTransitionTime": format_time(1)}
    pods = [pod("recent"), pod("lapsed"), pod("going", deleting=True)]
    of = budget({"disruptedPods": marked, "conditions": [known]}, maxUnavailable=1)
    assert disruption.plan_status(of, pods, 1, NOW) == {
        "currentHealthy": 1,
        "desiredHealthy": 0,
        "expectedPods": 1,
        "disruptionsAllowed": 1,
        "observedGeneration": 1,
        "disruptedPods": {"recent": marked["recent"]},
        "conditions": [
            known | {"reason": "SufficientPods", "message": "", "observedGeneration": 1}
        ],
    }
    assert disruption.plan_status(of, pods, 0, NOW)["disruptionsAllowed"] == 0


@on_bench("disruption")
def test_a_budget_allows_nothing_and_says_why_if_a_controller_has_no_scale(bench) -> None:
    [version] = a.DEFINITION["spec"]["versions"]
    versions = [version | {"name": "v2", "storage": False, "subresources": None}, version]
    bench.create(a.DEFINITION | {"spec": a.DEFINITION["spec"] | {"versions": versions}})
    bench.create(a.budget(maxUnavailable=1))
    gone = 'found no controllers for pod "p"'
    lacks = "does not implement the scale subresource"
    for owner, why in (
        (an_owner("Job"), f"jobs.batch {lacks}"),
        (an_owner("ReplicaSet"), gone),
        (an_owner("Gadget"), 'no matches for kind "Gadget" in version "apps/v1"'),
        (an_owner("Widget") | {"apiVersion": "example.com/v1"}, gone),
        (an_owner("Widget") | {"apiVersion": "example.com/v2"}, f"widgets.example.com {lacks}"),
    ):
        bench.create(a.pod(owner=owner))
        [found] = bench.status(BUDGET)["conditions"]
        assert (found["reason"], found["message"], found["observedGeneration"]) == (
            "SyncFailed",
            why,
            1,
        )
        assert not bench.timers
        bench.delete("Pod")


@on_bench("disruption")
def test_a_scale_is_read_once_and_only_if_the_cache_lacks_it(bench) -> None:
    def expected():
        bench.patch(BUDGET, metadata={"labels": {"look": str(round(bench.clock()))}})
        return bench.status(BUDGET)["expectedPods"], bench.asked

    bench.create(a.deployment(50), a.budget(maxUnavailable=9), a.DEFINITION)
    bench.create(
        a.meta(
            a.stateful_set(3),
            ownerReferences=[a.owner("Deployment/web", "apps/v1", controller=True)],
        ),
        a.thing("Widget", spec={"replicas": 0}),
    )
    bench.create(
        a.meta(
            a.replica_set(2),
            ownerReferences=[a.owner("StatefulSet/web", "apps/v1", controller=True)],
        )
    )
    owners = {"p": "StatefulSet", "q": "ReplicaSet", "r": "Widget", "s": "Widget"}
    bench.create(*(a.pod(name, owner=bench.get(kind)) for name, kind in owners.items()))
    bench.become("ready")
    assert expected() == (5, ["GET widgets/web/scale"])
    with bench.refusing("GET widgets/*", 500):
        assert expected()[0] == 5
        assert bench.status(BUDGET)["disruptionsAllowed"] == 0
    bench.wait(9)
    assert bench.status(BUDGET)["disruptionsAllowed"] == 1
    with bench.lagging("ReplicaSet"):
        bench.delete("Pod/q")
        bench.delete("ReplicaSet")
        bench.create(a.replica_set(4))
        bench.create(a.pod("q", owner=bench.get("ReplicaSet")))
        assert expected()[0] == 7


@on_bench("disruption")
def test_a_budget_wakes_for_the_first_eviction_and_is_silent_about_one_that_happened(bench) -> None:
    other = a.budget("other", selector=a.term("app", "db"))
    bench.create(a.budget(minAvailable=1), other)
    bench.create(*(a.pod(name, nodeName="n") for name in "pq"))
    assert not bench.told
    now = bench.clock() + 1
    bench.report(BUDGET, disruptedPods={"p": format_time(now), "q": format_time(now - 20)})
    assert (bench.timers, bench.told) == ([(100, "EXACT")], [])
    bench.delete("Pod/q", grace=30)
    assert (list(bench.status(BUDGET)["disruptedPods"]), bench.told) == (["p"], [])


@on_bench("disruption")
def test_a_large_budget_gathers_the_changes_of_its_pods(bench) -> None:
    async def shrink():
        for number in range(5):
            await bench.client.delete(kinds.POD, f"p{number}", "default")
            await asyncio.sleep(0.001)

    bench.create(*(a.pod(f"p{number}") for number in range(55)), a.budget(minAvailable=1))
    bench.step(shrink())
    assert (len(bench.writes) <= 2, bench.status(BUDGET)["expectedPods"]) == (True, 50)
