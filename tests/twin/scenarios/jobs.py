"""Scenarios of Jobs and CronJobs."""

from tests.twin.objects import (
    HOLD,
    SELECTOR,
    cron_job,
    indexed_job,
    job,
    meta,
    on_exit,
    owner,
    pod,
    quota,
)
from tests.twin.steps import (
    become,
    change,
    create,
    delete,
    due_again,
    evict,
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


@scenario()
def job_whose_pods_fail_together():
    yield create(job(parallelism=3, completions=3, backoffLimit=4))
    yield become("exit:1")
    yield become("exit:1")


@scenario()
def job_replaces_a_deleted_pod():
    yield create(job(parallelism=2))
    yield delete("Pod/*")
    yield evict("*")


@scenario()
def job_replaces_only_failed_pods():
    ignored = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    yield create(job(podFailurePolicy={"rules": [ignored]}, backoffLimit=0))
    yield linger(), evict("*")
    yield linger(False)
    yield delete("Pod/*")


@scenario()
def job_of_a_work_queue():
    yield create(job(parallelism=3))
    yield become("exit:0", count=1)
    yield become("exit:1", count=1)
    yield change("Job/web", suspend=True)


@scenario()
def job_restarts_too_often():
    yield create(job("crashing:1", pods={"restartPolicy": "OnFailure"}, backoffLimit=3))
    yield become("crashing:3")


@scenario()
def job_changes_its_parallelism():
    yield create(job(parallelism=3, completions=5))
    yield become("unready", count=1)
    yield linger(), change("Job/web", parallelism=2)
    yield change("Job/web", parallelism=0)
    yield linger(False), change("Job/web", parallelism=9)


@scenario()
def job_indexed_is_resized():
    yield create(indexed_job(4))
    yield become("exit:0", "web-[03]-*")
    yield change("Job/web", completions=2, parallelism=2)
    yield change("Job/web", completions=4, parallelism=4)
    yield change("Job/web", completions=1, parallelism=1)


@scenario()
def job_indexed_with_a_long_name():
    init = {"initContainers": [{"name": "init", "image": "ready:1"}], "subdomain": "web"}
    yield create(meta(indexed_job(2, pods=init), name="long" * 15))


@scenario()
def job_with_too_many_failed_indexes():
    policy = {"rules": [on_exit(3, "Ignore")]}
    yield create(
        indexed_job(4, backoffLimitPerIndex=0, maxFailedIndexes=1, podFailurePolicy=policy)
    )
    yield become("exit:3", "web-0-*")
    yield become("exit:1", "web-0-*")
    yield linger(), become("exit:1", "web-1-*")
    yield linger(False)


@scenario()
def job_adopts_pods():
    yield create(pod("done", image="exit:0"), pod("also", image="exit:0"), pod("running"))
    yield create(job(manualSelector=True, selector=SELECTOR, completions=1))


@scenario()
def job_changes_while_it_is_deleted():
    yield create(meta(job(parallelism=2), finalizers=HOLD))
    yield become("exit:0", count=1)
    yield delete("Job/web")
    yield change("Job/web", suspend=True)
    yield become("exit:0")


@scenario()
def job_keeps_its_start_while_suspended():
    yield create(job())
    yield linger(), change("Job/web", suspend=True)
    yield change("Job/web", activeDeadlineSeconds=1)
    yield linger(False), change("Job/web", suspend=False)


@scenario()
def job_refused_by_quota():
    yield create(quota({"pods": "1"}))
    yield create(job(parallelism=2, completions=2))
    yield change("Job/web", activeDeadlineSeconds=1)


@scenario()
def job_that_stays_pending():
    yield create(job(pods={"nodeSelector": {"disk": "none"}}, podReplacementPolicy="Failed"))
    yield change("Job/web", suspend=True)
    yield change("Job/web", suspend=False)
    yield change("Job/web", activeDeadlineSeconds=1, ttlSecondsAfterFinished=600)


@scenario()
def job_of_nothing_while_suspended():
    yield create(job(completions=0, suspend=True))


@scenario()
def cron_job_replaces():
    yield create(cron_job(concurrencyPolicy="Replace", timeZone="America/New_York"))
    yield overdue()
    yield due_again(1)
    yield delete("Job/*")


@scenario()
def cron_job_whose_status_is_set_back():
    yield create(cron_job())
    yield overdue()
    yield overdue()


@scenario()
def cron_job_refused_by_quota():
    yield create(quota({"count/jobs.batch": "0"}), cron_job())
    yield overdue()


@scenario()
def cron_job_orphans_its_job():
    yield create(meta(cron_job(), finalizers=HOLD))
    yield overdue()
    yield delete("CronJob/web", "Orphan")
    yield become("exit:0")
    yield release("CronJob/web"), create(cron_job())
    yield overdue()


@scenario()
def cron_job_keeps_its_interval_in_step():
    yield create(cron_job(schedule="@every 72h"))
    yield overdue()


@scenario()
def cron_job_of_an_uneven_schedule_does_not_catch_up():
    yield create(cron_job(schedule="0,1 0 1 1 *"))
    yield overdue()
