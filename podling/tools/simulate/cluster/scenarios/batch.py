"""Scenarios of Jobs and CronJobs."""

from podling.kube.kinds import CRON_JOB, JOB, POD
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User


async def jobs(user: User) -> None:
    """Check that Jobs count each finished pod once and do no work twice."""
    indexed = specs.job(3, "0 1 0", completionMode="Indexed", completions=3, parallelism=2)
    await user.create(JOB, "parallel", specs.job(completions=5, parallelism=2))
    await user.create(JOB, "indexed", indexed | {"backoffLimitPerIndex": 1})
    await user.create(JOB, "failing", specs.job(3, "1", backoffLimit=1))
    await user.create(JOB, "brief", specs.job(suspend=True, ttlSecondsAfterFinished=5))
    await user.until_condition(JOB, "brief", "Suspended")
    await user.change(JOB, "brief", suspend=False)
    await user.until_status(JOB, "parallel", succeeded=5, active=0)
    await user.until_status(JOB, "indexed", succeeded=2, failed=2, failedIndexes="1")
    await user.until_status(JOB, "failing", failed=2, active=0)
    await user.until_count(JOB, "brief", 0)
    # As `kubectl replace --force`: the pods of the earlier Job must not keep its finalizer.
    for policy in ("Background", "Orphan"):
        await user.create(JOB, "replaced", specs.job(10_000))
        await user.until_status(JOB, "replaced", ready=1)
        await user.delete(JOB, "replaced", policy)
    await user.until_count(POD, "replaced", 1)
    await user.delete(POD, user.state.of(POD, "replaced")[0]["metadata"]["name"])


async def cron_jobs(user: User) -> None:
    """Check that each scheduled time of a CronJob creates one Job, even if finished Jobs are not
    kept.
    """
    schedule = "1,4 0 * * *"
    for name, spec in {
        "kept": specs.cron_job(schedule, successfulJobsHistoryLimit=1),
        "forgotten": specs.cron_job(schedule, 0.1, successfulJobsHistoryLimit=0),
        "replacing": specs.cron_job(schedule, 10_000, concurrencyPolicy="Replace"),
        "forbidding": specs.cron_job(schedule, 10_000, concurrencyPolicy="Forbid"),
    }.items():
        await user.create(CRON_JOB, name, spec)
    for name in ("kept", "forgotten", "replacing"):
        await user.until_status(CRON_JOB, name, lastScheduleTime="2026-01-01T00:04:00Z")
    await user.until_count(JOB, "forgotten", 0)
