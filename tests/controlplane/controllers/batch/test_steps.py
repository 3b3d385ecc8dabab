"""What the controllers of Jobs and CronJobs write and report, and when."""

from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

PREFIX = "batch.kubernetes.io/"
CRON_JOB = "CronJob/web"


@on_bench("job")
def test_a_job_reports_each_turn_once_and_lets_its_pods_go(bench):
    bench.create(a.job(suspend=True, completions=1, ttlSecondsAfterFinished=9))
    assert bench.events == {"Normal Suspended": "Job suspended"}
    bench.change("Job", suspend=False)
    assert bench.events["Normal Resumed"] == "Job resumed"
    bench.patch("Pod", metadata={"finalizers": [f"{PREFIX}job-tracking", *a.HOLD]})
    bench.become("exit:0")
    assert bench.events == {"Normal Completed": "Job completed"}
    assert bench.sent("PATCH pods/*")[0]["metadata"].keys() == {
        "uid",
        "resourceVersion",
        "finalizers",
    }
    assert (bench.status("Job")["succeeded"], *meta.finalizers(bench.get("Pod"))) == (1, *a.HOLD)
    bench.patch("Pod", metadata={"finalizers": [f"{PREFIX}job-tracking"]})
    assert not meta.finalizers(bench.get("Pod"))
    bench.rests_for(8)
    [options] = bench.sent("DELETE jobs/web")
    assert options["preconditions"].keys() == {"uid", "resourceVersion"}


@on_bench("job")
def test_the_back_off_outlasts_failed_pods_but_not_their_job(bench):
    def fail():
        end = {"exitCode": 1, "finishedAt": format_time(bench.clock() + 1)}
        container = {"name": "main", "state": {"terminated": end}}
        bench.report("Pod/*", phase="Failed", containerStatuses=[container])
        bench.delete("Pod")

    bench.create(a.job())
    for pause in (10, 20):
        fail()
        bench.rests_for(pause - 1)
    fail()
    assert bench.status("Job")["failed"] == 3
    with bench.lagging("Job"):
        bench.delete("Job")
        bench.create(a.job(activeDeadlineSeconds=5))
    assert bench.sent("POST pods")
    bench.rests_for(5)
    assert "Warning DeadlineExceeded" in bench.events
    assert (bench.status("Job")["failed"], bench.all("Pod")) == (1, [])


@on_bench("job")
def test_a_pod_knows_its_index_and_the_failures_before_it(bench):
    own = [{"name": "JOB_COMPLETION_INDEX", "value": "mine"}]
    other = {"name": "OTHER", "value": "x"}
    pods = {
        "container": {"env": own},
        "initContainers": [{"name": "init", "image": "x", "env": [other]}],
    }
    policy = {"rules": [a.on_exit(7, "Ignore")]}
    job = a.indexed_job(1, pods=pods, backoffLimitPerIndex=2, podFailurePolicy=policy)
    job["spec"]["template"]["metadata"] = {"annotations": {f"{PREFIX}note": "x"}}
    bench.create(job)
    for code in (7, 1):
        bench.become(f"exit:{code}", bench.names("Pod")[-1])
    pod = bench.all("Pod")[-1]
    notes = {key.removeprefix(PREFIX): value for key, value in meta.annotations(pod).items()}
    assert notes == {
        "note": "x",
        "job-completion-index": "0",
        "job-index-failure-count": "1",
        "job-index-ignored-failure-count": "1",
    }
    assert meta.labels(pod)[f"{PREFIX}job-completion-index"] == "0"
    assert (pod["metadata"]["generateName"], pod["spec"]["hostname"]) == ("web-0-", "web-0")
    source = {"apiVersion": "v1", "fieldPath": f"metadata.labels['{PREFIX}job-completion-index']"}
    index = {"name": "JOB_COMPLETION_INDEX", "valueFrom": {"fieldRef": source}}
    assert pod["spec"]["initContainers"][0]["env"] == [other, index]
    assert pod["spec"]["containers"][0]["env"] == own
    with bench.refusing("PATCH pods/*", 500):
        bench.delete("Job")
    bench.wait(9)
    assert not any(map(meta.finalizers, bench.all("Pod")))


@on_bench("job")
def test_a_new_leader_with_an_old_cache_counts_no_pod_twice(bench):
    bench.create(a.job(completions=3))
    bench.stop()
    bench.become("exit:0")
    with bench.lagging("Pod"):
        bench.patch("Pod", metadata={"finalizers": None})
        bench.report("Job/web", succeeded=1)
        with bench.refusing("GET pods/*", 500):
            bench.start()
            assert not bench.writes
        bench.wait(9)
    assert bench.status("Job")["succeeded"] == 1


@on_bench("cronjob")
def test_a_cron_job_says_what_becomes_of_its_runs(bench):
    bench.create(a.cron_job(schedule="* * * * *", suspend=False, concurrencyPolicy="Forbid"))
    with bench.lagging("Job"):
        bench.rests_for(round(-bench.clock() % 60) + 1)
        assert (*bench.events, *bench.sources) == ("Normal SuccessfulCreate", "cronjob-controller")
    job, due = bench.get("Job"), "2030-01-01T00:01:00Z"
    assert meta.annotations(job) == {"note": "x", f"{PREFIX}cronjob-scheduled-timestamp": due}
    assert meta.labels(job) == a.WEB
    reference = {
        key: job["metadata"][key] for key in ("name", "namespace", "uid", "resourceVersion")
    }
    active = [reference | {"apiVersion": "batch/v1", "kind": "Job"}]
    assert bench.status(CRON_JOB) == {"active": active, "lastScheduleTime": due}
    bench.report(CRON_JOB, active=None, lastScheduleTime=None)  # As if that write had been lost.
    assert bench.status(CRON_JOB) == {"active": active, "lastScheduleTime": due}
    bench.skip(60)
    assert list(bench.events) == ["Normal JobAlreadyActive"]
    bench.change(CRON_JOB, concurrencyPolicy="Replace")
    assert list(bench.events) == ["Normal SuccessfulDelete", "Normal SuccessfulCreate"]
    [options] = bench.sent("DELETE jobs/*")
    assert (options["propagationPolicy"], options["preconditions"]) == (
        "Background",
        {"uid": meta.uid(job)},
    )
    bench.delete("Job")
    assert list(bench.events) == ["Normal MissingJob"]
    with bench.refusing("POST jobs"):
        bench.skip(102 * 60)
        assert list(bench.events) == ["Warning TooManyMissedTimes", "Warning FailedCreate"]
    bench.wait(9)
    ended = [{"type": each, "status": "True"} for each in ("FailureTarget", "Failed")]
    bench.report("Job/*", conditions=ended, startTime=due)
    assert bench.events["Normal SawCompletedJob"].endswith("condition: Failed")
    bench.report(CRON_JOB, lastScheduleTime=due)
    assert bench.writes == ["PUT cronjobs/web/status"]
    bench.create(a.meta(a.job(), ownerReferences=meta.owner_references(job)))
    assert (list(bench.events), bench.writes) == (["Warning UnexpectedJob"], [])
    bench.change(CRON_JOB, schedule="0 0 30 2 *")
    assert "Warning InvalidSchedule" in bench.events
    bench.delete(CRON_JOB)


@on_bench("cronjob")
def test_a_cron_job_takes_no_foreign_job_and_notices_a_jump_of_the_clock(bench):
    foreign = a.meta(a.job(), name=f"web-{int(bench.epoch) // 60 + 60}")
    bench.create(
        a.meta(a.cron_job(schedule="0 * * * *", suspend=False), finalizers=a.HOLD), foreign
    )
    bench.epoch += 3600
    bench.wait(20)
    assert bench.writes == ["POST jobs"]
    bench.delete(CRON_JOB)
    bench.skip(3600)
    assert not bench.writes
