"""Jobs and CronJobs in a simulated cluster."""

import asyncio

import pytest

from podling.controlplane.controllers.batch.cronjob import SCHEDULED_AT
from podling.kube.kinds import CRON_JOB, JOB, NODE, POD
from podling.kube.objects import meta, timestamps
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated

HOUR = 3600.0


def starts(user: User, name: str) -> list[str]:
    """The local times that the Jobs of a CronJob are for."""
    return [meta.annotations(job)[SCHEDULED_AT][11:] for job in user.state.of(JOB, name)]


@pytest.mark.release
@simulated(epoch=timestamps.parse_time("2026-10-24T22:00:00Z"))
async def test_a_day_on_which_the_clocks_are_set_back(user: User) -> None:
    kept = {"successfulJobsHistoryLimit": 99, "timeZone": "Europe/Berlin"}
    slow = specs.cron_job("0 */6 * * *", 8 * HOUR, concurrencyPolicy="Forbid", **kept)
    await user.create(CRON_JOB, "hourly", specs.cron_job("30 * * * *", **kept))
    await user.create(CRON_JOB, "trimmed", specs.cron_job("0 */4 * * *"))
    await user.create(CRON_JOB, "late", slow)
    await user.create(CRON_JOB, "punctual", slow | {"startingDeadlineSeconds": 60})
    await asyncio.sleep(25 * HOUR - 60)
    summer = [f"{hour:02}:30:00+02:00" for hour in range(3)]
    assert starts(user, "hourly") == summer + [f"{hour:02}:30:00+01:00" for hour in range(2, 24)]
    assert starts(user, "trimmed") == ["12:00:00Z", "16:00:00Z", "20:00:00Z"]
    assert len(user.state.of(POD, "trimmed")) == 3
    assert starts(user, "late") == ["06:00:00+01:00", "12:00:00+01:00", "18:00:00+01:00"]
    assert starts(user, "punctual") == ["06:00:00+01:00", "18:00:00+01:00"]


@pytest.mark.ci_root
@simulated()
async def test_a_job_whose_start_was_not_recorded_is_not_run_again_when_its_time_comes(
    user: User,
) -> None:
    """That is the state after the controller died and the clock stepped back."""
    await user.create(CRON_JOB, "once", specs.cron_job("30 0 * * *", successfulJobsHistoryLimit=0))
    (cron_job,) = user.state.of(CRON_JOB)
    due = timestamps.parse_time("2026-01-01T00:30:00Z")
    metadata = {
        "name": f"once-{int(due) // 60}",
        "annotations": {SCHEDULED_AT: "2026-01-01T00:30:00Z"},
        "ownerReferences": [meta.controller_reference(cron_job)],
    }
    await user.client.create(JOB, {"metadata": metadata, "spec": specs.job()}, "default")
    await user.until_count(JOB, "once", 0)
    await asyncio.sleep(0.75 * HOUR)
    assert not [
        e for e in events(user, "once", "SuccessfulCreate") if "Created job" in e["message"]
    ]
    await user.until_status(CRON_JOB, "once", lastScheduleTime="2026-01-01T00:30:00Z")


@pytest.mark.release
@simulated()
async def test_of_many_missed_runs_only_the_last_is_started(user: User) -> None:
    await user.create(CRON_JOB, "often", specs.cron_job("* * * * *", suspend=True))
    await asyncio.sleep(2 * HOUR)
    await user.change(CRON_JOB, "often", suspend=False)
    await asyncio.sleep(10)
    assert starts(user, "often") == ["02:00:00Z"]
    assert events(user, "often", "TooManyMissedTimes")


@pytest.mark.release
@pytest.mark.parametrize(("field", "off", "on"), [("suspend", True, False), ("parallelism", 0, 1)])
@simulated()
async def test_a_pod_that_its_job_deletes_has_not_failed(
    user: User, field: str, off: object, on: object
) -> None:
    await user.create(JOB, "work", specs.job(backoffLimit=0))
    await user.until_status(JOB, "work", ready=1)
    await user.change(JOB, "work", **{field: off})
    await user.until_count(POD, "work", 0)
    await user.change(JOB, "work", **{field: on})
    await user.until_status(JOB, "work", succeeded=1, failed=0)


@pytest.mark.release
@simulated()
async def test_a_pod_that_is_deleted_before_it_has_a_node_is_replaced(user: User) -> None:
    await user.change(NODE, "node-1", unschedulable=True)
    await user.create(JOB, "work", specs.job(podReplacementPolicy="Failed"))
    await user.until_status(JOB, "work", active=1)
    await user.delete(POD, meta.name(user.state.of(POD)[0]))
    await user.until_status(JOB, "work", active=1, failed=1)


@pytest.mark.release
@simulated()
async def test_a_success_policy_ends_a_job_early(user: User) -> None:
    policy = {"rules": [{"succeededCount": 2}]}
    spec = specs.job(completionMode="Indexed", completions=9, parallelism=1, successPolicy=policy)
    await user.create(JOB, "work", spec)
    await user.until_condition(JOB, "work", "Complete")
    assert user.state.get(JOB, "work")["status"]["completedIndexes"] == "0,1"


@pytest.mark.release
@pytest.mark.parametrize("policy", ["Forbid", "Replace"])
@simulated()
async def test_a_job_started_by_hand_is_not_one_of_the_active(user: User, policy: str) -> None:
    spec = specs.cron_job("* * * * *", concurrencyPolicy=policy)
    owner = meta.controller_reference(await user.create(CRON_JOB, "often", spec))
    await user.create(JOB, "manual", specs.job(HOUR), metadata={"ownerReferences": [owner]})
    await asyncio.sleep(90)
    assert starts(user, "often") == ["00:01:00Z"]
    assert user.state.get(JOB, "manual")
    assert "active" not in user.state.get(CRON_JOB, "often")["status"]
    assert events(user, "often", "UnexpectedJob")


@pytest.mark.release
@pytest.mark.parametrize(("deadline", "failed"), [(30, 3), (0, 0)])
@pytest.mark.parametrize("replaced", ["Failed", "TerminatingOrFailed"])
@simulated()
async def test_the_pods_that_a_deadline_ends_have_failed(
    user: User, deadline: int, failed: int, replaced: str
) -> None:
    spec = specs.job(HOUR, parallelism=3, podReplacementPolicy=replaced)
    await user.create(JOB, "work", spec | {"activeDeadlineSeconds": deadline})
    await user.until_condition(JOB, "work", "Failed")
    assert user.state.get(JOB, "work")["status"].get("failed", 0) == failed
    await user.until_count(POD, "work", 0)


@pytest.mark.release
@simulated()
async def test_the_back_off_grows_although_the_failed_pods_are_gone(user: User) -> None:
    ignore = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    await user.create(JOB, "work", specs.job(HOUR, podFailurePolicy={"rules": [ignore]}))
    now = asyncio.get_running_loop().time
    await user.until("a pod runs", lambda: user.ready("work"))
    for delay in (10, 20, 40):
        await user.evict(meta.name(user.ready("work")[0]))
        evicted = now()
        await user.until_count(POD, "work", 0)
        await user.until("another pod runs", lambda: user.ready("work"))
        assert now() - evicted == pytest.approx(delay, abs=3)
