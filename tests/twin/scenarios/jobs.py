"""Scenarios of Jobs and CronJobs."""

from tests.twin.objects import HOLD, cron_job, indexed_job, job, meta, on_exit, owner
from tests.twin.steps import (
    become,
    change,
    create,
    delete,
    due_again,
    linger,
    overdue,
    relabel,
    release,
    scenario,
    wait,
)


@scenario()
def job_completes():
    yield create(job(completions=3, parallelism=2))
    yield become("exit:0")
    yield become("exit:0")
    yield delete("Job/web", None)


@scenario()
def job_reaches_its_backoff_limit():
    yield create(job("exit:1", backoffLimit=2))


@scenario()
def job_passes_its_deadline():
    yield create(job(parallelism=2))
    yield linger(), change("Job/web", activeDeadlineSeconds=1)
    yield linger(False)


@scenario()
def job_failure_policy():
    rules = [on_exit(3, "Ignore"), on_exit(4, "Count"), on_exit(42, "FailJob")]
    yield create(job(podFailurePolicy={"rules": rules}))
    for code in (3, 4, 42):
        yield become(f"exit:{code}")


@scenario()
def job_indexed():
    yield create(indexed_job(5, parallelism=3))
    yield become("exit:0", "web-[02]-*")
    yield become("exit:1", "web-1-*")
    yield become("exit:0")


@scenario()
def job_backoff_for_each_index():
    policy = {"rules": [on_exit(42, "FailIndex")]}
    yield create(indexed_job(3, backoffLimitPerIndex=1, podFailurePolicy=policy))
    yield become("exit:1", "web-0-*")
    yield become("exit:1", "web-0-*"), become("exit:42", "web-1-*")
    yield become("exit:0")


@scenario()
def job_success_policy():
    yield create(indexed_job(3, successPolicy={"rules": [{"succeededIndexes": "0"}]}))
    yield linger(), become("exit:0", "web-0-*")
    yield linger(False)


@scenario()
def job_suspended_and_resumed():
    yield create(job(suspend=True, parallelism=2))
    yield change("Job/web", suspend=False)
    yield change("Job/web", suspend=True)
    yield change("Job/web", suspend=False)
    yield become("exit:0")


@scenario()
def job_replaces_a_terminating_pod():
    yield create(job())
    yield linger(), delete("Pod/*"), wait(12)
    yield linger(False)


@scenario()
def job_expires():
    yield create(meta(job("exit:0", ttlSecondsAfterFinished=600), finalizers=HOLD))
    yield change("Job/web", ttlSecondsAfterFinished=0)
    yield release("Job/web")


@scenario()
def jobs_with_nothing_to_do():
    yield create(
        meta(job(completions=0), name="none"),
        meta(job(parallelism=0), name="idle"),
        meta(job(managedBy="example.com/queue"), name="foreign"),
    )


@scenario()
def job_deleted_while_it_runs():
    yield create(job(parallelism=2))
    yield linger(), delete("Job/web", "Foreground")
    yield linger(False)


@scenario()
def cron_job_forbids():
    yield create(cron_job(concurrencyPolicy="Forbid"))
    yield overdue()
    yield due_again(1)
    yield become("exit:0")


@scenario()
def cron_job_trims_its_history():
    yield create(cron_job(successfulJobsHistoryLimit=1))
    yield overdue()
    yield become("exit:0")
    yield due_again(1)
    yield become("exit:0")


@scenario()
def cron_job_triggered_by_hand():
    yield create(cron_job(suspend=False))
    parent = owner("CronJob/web", "batch/v1", controller=True)
    yield create(meta(job(), name="manual", ownerReferences=[parent]))
    yield become("exit:0")


@scenario()
def cron_job_too_late():
    yield create(cron_job(startingDeadlineSeconds=10))
    yield overdue()
    yield change("CronJob/web", schedule="0 0 * * *")
    yield change("CronJob/web", startingDeadlineSeconds=None)


@scenario()
def cron_job_gets_another_schedule():
    yield create(cron_job("exit:0"))
    yield overdue()
    yield change("CronJob/web", schedule="5 0 1 1 *")


@scenario()
def job_loses_a_pod_by_its_label():
    yield create(job())
    yield relabel("Pod/*", **{"batch.kubernetes.io/controller-uid": None})
    yield delete("Job/web", "Orphan")
