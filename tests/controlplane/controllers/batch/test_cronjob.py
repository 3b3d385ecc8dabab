"""What the CronJob controller makes of the Jobs that it finds."""

from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import EPOCH, on_bench
from tests.manifests import owner_reference
from tests.twin import objects as a

CRON_JOB = "CronJob/web"
SCHEDULED = "batch.kubernetes.io/cronjob-scheduled-timestamp"


def hourly(**spec):
    return a.cron_job(schedule="0 * * * *", suspend=False, **spec)


def at(hour):
    return format_time(EPOCH + 3600 * hour)


def name_for(hour):
    return f"web-{int(EPOCH) // 60 + 60 * hour}"


def owned(name, scheduled=None, **metadata):
    owners = [a.owner(CRON_JOB, "batch/v1", controller=True)]
    notes = {SCHEDULED: scheduled} if scheduled else {}
    return a.meta(a.job(), name=name, ownerReferences=owners, annotations=notes, **metadata)


def complete(bench, name, started, ended):
    listed = [{"type": each, "status": "True"} for each in ("SuccessCriteriaMet", "Complete")]
    bench.report(f"Job/{name}", conditions=listed, startTime=at(started), completionTime=at(ended))


@on_bench("cronjob")
def test_each_run_is_created_listed_and_reported_once(bench):
    bench.create(hourly(timeZone="Etc/GMT-9", jobTemplate={"spec": a.job()["spec"]}))
    assert bench.timers == [(3599.1, "EXACT")]
    cron_job = bench.get(CRON_JOB)
    with bench.lagging("Job"):
        for hour in (1, 2):
            bench.skip(3600)
            assert bench.writes == ["POST jobs", "PUT cronjobs/web/status"]
            metadata = {
                "name": name_for(hour),
                "namespace": "default",
                "labels": {},
                "annotations": {SCHEDULED: f"2030-01-01T{9 + hour}:00:00+09:00"},
                "ownerReferences": [owner_reference(cron_job)],
            }
            spec = cron_job["spec"]["jobTemplate"]["spec"]
            assert bench.sent("POST *") == [
                {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
            ]
        status = bench.status(CRON_JOB)
        assert [each["name"] for each in status["active"]] == [name_for(1), name_for(2)]
        bench.report(CRON_JOB, active=status["active"][:1], lastScheduleTime=at(1))
        assert (bench.status(CRON_JOB), bench.told) == (status, [])
    bench.report("Job/*", active=1)
    assert not bench.asked
    bench.report(CRON_JOB, lastScheduleTime=at(1))
    assert not bench.asked, "the run that is due is active"
    bench.delete(f"Job/{name_for(2)}")
    assert bench.told[0] == f"Normal MissingJob: Active job went missing: {name_for(2)}"
    bench.report("Job/*", active=0)
    complete(bench, name_for(1), 1, 2)
    assert bench.told == [
        f"Normal SawCompletedJob: Saw completed job: {name_for(1)}, condition: Complete"
    ]


@on_bench("cronjob")
def test_history_is_cut_by_the_start_of_its_jobs_and_the_last_success_is_remembered(bench):
    bench.create(a.cron_job())
    bench.create(owned("a"), owned("b", finalizers=a.HOLD), owned("c"))
    for name, started, ended in (("a", 3, 4), ("b", 1, 9), ("c", 2, 5)):
        complete(bench, name, started, ended)
    assert not bench.told
    with bench.refusing("DELETE *", 404):
        bench.change(CRON_JOB, successfulJobsHistoryLimit=1)
    assert (bench.writes, bench.told) == (["DELETE jobs/b", "DELETE jobs/c"], [])
    bench.change(CRON_JOB, successfulJobsHistoryLimit=2)
    assert bench.told == ["Normal SuccessfulDelete: Deleted job b"]
    bench.patch("Job/b", metadata={"finalizers": None})
    assert bench.status(CRON_JOB) == {"lastSuccessfulTime": at(9)}


@on_bench("cronjob")
def test_a_run_that_was_not_recorded_is_known_by_its_name_and_its_annotation(bench):
    bench.create(hourly(successfulJobsHistoryLimit=0))
    bench.stop()
    strange = [owned("copy", at(9)), owned(name_for(8), at(8).removesuffix("Z"))]
    bench.create(owned(name_for(2), at(2)), *strange)
    complete(bench, name_for(2), 0, 0)
    bench.start()
    assert bench.writes[:2] == ["PUT cronjobs/web/status", f"DELETE jobs/{name_for(2)}"]
    bench.create(owned(name_for(2), at(2)))
    assert bench.status(CRON_JOB) == {"lastScheduleTime": at(2), "lastSuccessfulTime": at(0)}
    assert [each["reason"] for each in bench.link.events] == ["UnexpectedJob"] * 3


@on_bench("cronjob")
def test_a_new_schedule_does_not_catch_up_and_a_terminating_namespace_is_no_news(bench):
    bench.create(hourly())
    bench.skip(100)
    bench.change(CRON_JOB, schedule="* * * * *")
    assert (bench.writes, bench.timers) == ([], [(17.1, "EXACT")])
    with bench.refusing("POST jobs", cause="NamespaceTerminating"):
        bench.rests_for(17)
    assert not bench.told


@on_bench("cronjob", concurrent_syncs=2)
def test_a_slow_answer_for_one_cron_job_does_not_delay_another(bench):
    bench.create(hourly(), a.meta(hourly(), name="other"))
    bench.link.answer_delay = 5
    bench.skip(3600)
    assert bench.writes == ["POST jobs"] * 2
