"""What the workload controllers react to, what they let pass, and which Events they record."""

import asyncio
from dataclasses import replace
from typing import Any

from podling.kube import kinds
from podling.kube.kinds import CRON_JOB, JOB, POD, STATEFUL_SET, Kind
from podling.kube.kinds import POD_DISRUPTION_BUDGET as BUDGET
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from podling.simulate.cluster.scenarios import specs
from podling.simulate.cluster.user import User
from tests.controlplane.controllers.autoscaling.objects import FAST
from tests.controlplane.controllers.simulated import events, simulated
from tests.controlplane.controllers.world import CONFIG, World, running
from tests.waiting import until

WEB = {"labels": {"app": "web"}}


async def make(world: World, kind: Kind, spec: Object, name: str = "web", **metadata: Any) -> None:
    await world.make(kind, {"metadata": {"name": name, **metadata}, "spec": spec})


async def with_condition(world: World, kind: Kind, type_: str) -> Object:
    """Wait until the object `web` has a condition, and return its status."""

    async def status() -> Object | None:
        obj = await world.get(kind, "web")
        return obj["status"] if conditions.of(obj, type_) else None

    return await until(status, f"{kind.kind} has {type_}", pause=0.005)


@simulated()
async def test_a_stateful_set_leaves_foreign_pods_alone_and_reports_until_it_is_gone(
    user: User,
) -> None:
    await user.create(POD, "stray", specs.pod(), metadata=WEB)
    await user.create(POD, "web-1", specs.pod())
    held = {"finalizers": ["example.com/hold"]}
    await user.create(STATEFUL_SET, "web", specs.workload("web", replicas=2), metadata=held)
    await user.until_status(STATEFUL_SET, "web", readyReplicas=1)
    await user.client.delete(STATEFUL_SET, "web", "default")
    await user.delete(POD, "web-0")
    await user.until_status(STATEFUL_SET, "web", replicas=0)
    await asyncio.sleep(1)
    assert not meta.owner_references(user.state.get(POD, "stray"))
    assert not events(user, "web", "FailedCreate")


@simulated()
async def test_the_revisions_of_namesakes_of_two_kinds_do_not_collide(user: User) -> None:
    await user.create(kinds.DAEMON_SET, "web", specs.workload("web"))
    await user.until_count(kinds.CONTROLLER_REVISION, "web", 1)
    await user.create(STATEFUL_SET, "web", specs.workload("web"))
    await user.until_status(STATEFUL_SET, "web", replicas=1, collisionCount=0)
    assert len(user.state.of(kinds.CONTROLLER_REVISION)) == 2


@simulated()
async def test_a_new_schedule_waits_for_its_next_time(user: User) -> None:
    await user.create(CRON_JOB, "web", specs.cron_job("0 9 * * *", successfulJobsHistoryLimit=0))
    await asyncio.sleep(90)
    await user.change(CRON_JOB, "web", schedule="1,3 * * * *")
    await user.until_count(JOB, "web", 1)
    assert meta.metadata(user.state.of(JOB)[0])["creationTimestamp"] == "2026-01-01T00:03:00Z"
    await asyncio.sleep(30)
    assert events(user, "web", "SuccessfulDelete")
    assert not events(user, "web", "SawCompletedJob")


@simulated()
async def test_a_budget_hears_only_of_the_pods_that_it_selects(user: User) -> None:
    await user.create(POD, "one", specs.pod(), metadata=WEB)
    await asyncio.sleep(10)
    await user.create(BUDGET, "web", specs.selecting("web", minAvailable=1))
    await user.create(BUDGET, "bare", specs.selecting("web"))
    await asyncio.sleep(1)
    await user.client.patch(POD, "one", {"metadata": {"labels": None}}, "default")
    await asyncio.sleep(1)
    assert user.state.get(BUDGET, "web")["status"]["currentHealthy"] == 1
    await user.create(POD, "two", specs.pod(schedulerName="nobody"), metadata=WEB)
    await asyncio.sleep(1)
    await user.delete(POD, "two")
    await asyncio.sleep(1)
    assert events(user, "two", "MultiplePodDisruptionBudgets")
    assert events(user, "bare", "NoPods")


async def test_a_budget_names_the_kind_that_has_no_scale(cluster: World) -> None:
    await make(cluster, JOB, specs.job())
    await until(lambda: cluster.list(POD))
    await make(cluster, BUDGET, {"selector": {}, "maxUnavailable": 1})

    async def is_named() -> bool:
        found = conditions.of(await cluster.get(BUDGET, "web"), "DisruptionAllowed") or {}
        return found.get("message") == "jobs.batch does not implement the scale subresource"

    await cluster.until("the budget has failed", is_named)


async def test_a_refusal_before_naming_shows_the_prefix_of_the_pod(cluster: World) -> None:
    template = specs.template("web", priorityClassName="absent")
    await make(cluster, kinds.REPLICA_SET, specs.workload("web", template=template))
    status = await with_condition(cluster, kinds.REPLICA_SET, "ReplicaFailure")
    assert status["conditions"][0]["message"].startswith('pods "web-" is forbidden')


@simulated()
async def test_a_job_tracks_an_adopted_pod_and_keeps_the_index_in_a_long_name(user: User) -> None:
    await user.create(POD, "one", specs.pod(), metadata=WEB)
    template = specs.template("web", restartPolicy="Never")
    await user.create(JOB, "web", specs.selecting("web", manualSelector=True, template=template))
    await user.until("it is tracked", lambda: meta.finalizers(user.state.get(POD, "one")))
    await user.create(JOB, "x" * 60, specs.job(completionMode="Indexed", completions=1))
    await user.until_count(POD, "x" * 55 + "-0-", 1)


async def test_a_job_gathers_the_changes_of_pods_but_not_of_its_spec() -> None:
    async with running(replace(CONFIG, job_sync_batch_period=3600)) as world:
        await make(world, JOB, specs.job())
        await until(lambda: world.list(POD))
        await make(world, kinds.DEPLOYMENT, specs.workload("web"))
        await world.until_counts("web", replicas=1)  # The Job's pod has been seen by now.
        assert "active" not in (await world.get(JOB, "web"))["status"]
        await world.patch(JOB, "web", {"spec": {"suspend": True}})
        assert "startTime" not in await with_condition(world, JOB, "Suspended")


async def test_the_controllers_follow_the_gates_of_an_earlier_version() -> None:
    gates = {"MutableSchedulingDirectivesForSuspendedJobs", "HPAGeneration", "HPAScaleToZero"}
    async with running(replace(FAST, disabled_gates=frozenset(gates))) as world:
        await make(world, JOB, specs.job())
        await until(lambda: world.list(POD))
        await world.patch(JOB, "web", {"spec": {"suspend": True}})
        assert "startTime" in await with_condition(world, JOB, "Suspended")
        await make(world, kinds.DEPLOYMENT, specs.workload("web"))
        await make(world, kinds.HORIZONTAL_POD_AUTOSCALER, specs.autoscaler("web", minReplicas=2))
        status = await with_condition(world, kinds.HORIZONTAL_POD_AUTOSCALER, "AbleToScale")
        assert "observedGeneration" not in status
        assert not conditions.find(status["conditions"], "ScaledToZero")


@simulated()
async def test_a_deployment_whose_replica_set_name_is_taken_counts_a_collision(user: User) -> None:
    spec = specs.workload("web", replicas=1)
    await user.create(kinds.DEPLOYMENT, "web", spec)
    await user.until_status(kinds.DEPLOYMENT, "web", readyReplicas=1)
    (own,) = (await user.client.list(kinds.REPLICA_SET, "default")).items
    await user.delete(kinds.DEPLOYMENT, "web")
    await user.until_count(kinds.REPLICA_SET, "web", 0)

    await user.create(kinds.REPLICA_SET, meta.name(own), specs.workload("other", replicas=0))
    await user.create(kinds.DEPLOYMENT, "web", spec)
    await user.until_status(kinds.DEPLOYMENT, "web", readyReplicas=1, collisionCount=1)
    assert not meta.owner_references(user.state.get(kinds.REPLICA_SET, meta.name(own)))
