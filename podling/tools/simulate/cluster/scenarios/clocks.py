"""Scenarios in which the wall clock is off by hours."""

from podling.kube.kinds import CRON_JOB, DEPLOYMENT, JOB, POD
from podling.kube.objects import meta
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User

HOUR = 3600


async def clock_jumps(user: User) -> None:
    """Check that deadlines missed during a sleep fire on waking, and a backward step delays
    nothing.
    """
    await user.create(CRON_JOB, "nightly", specs.cron_job("0 19 * * *"))
    await user.create(JOB, "expiring", specs.job(ttlSecondsAfterFinished=12 * HOUR))
    await user.create(JOB, "limited", specs.job(100 * HOUR, activeDeadlineSeconds=12 * HOUR))
    await user.until_condition(JOB, "expiring", "Complete")
    await user.until_status(JOB, "limited", ready=1)
    user.clock.step(21 * HOUR)
    await user.until_status(CRON_JOB, "nightly", lastScheduleTime="2026-01-01T19:00:00Z")
    await user.until_count(JOB, "expiring", 0)
    await user.until_condition(JOB, "limited", "Failed")

    await user.create(DEPLOYMENT, "web", specs.workload("web", minReadySeconds=20))
    await user.create(JOB, "failing", specs.job(3, "1", backoffLimit=1))
    await user.until_status(DEPLOYMENT, "web", readyReplicas=1)
    await user.until_status(JOB, "failing", failed=1)
    user.clock.step(-1.5 * HOUR)
    await user.until_condition(JOB, "failing", "Failed")
    await user.until_status(DEPLOYMENT, "web", availableReplicas=1)
    [pod] = user.ready("web")
    user.machines.exit_containers(pod)
    await user.until(
        "the container is restarted",
        lambda: user.state.get(POD, meta.name(pod))["status"]["containerStatuses"][0]["lastState"],
    )
