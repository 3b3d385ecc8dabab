"""What the workload controllers react to, what they let pass, and which Events they record."""

import asyncio

import pytest

from podling.kube.kinds import CRON_JOB, JOB, POD, STATEFUL_SET
from podling.kube.kinds import POD_DISRUPTION_BUDGET as BUDGET
from podling.kube.objects import meta
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated

WEB = {"labels": {"app": "web"}}


@pytest.mark.ci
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


@pytest.mark.ci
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


@pytest.mark.ci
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
