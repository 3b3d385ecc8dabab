"""When the Job controller looks at a Job, and what it does if pods change under its hands."""

import pytest

from podling.controlplane.controllers.batch.job import by_tracking_job
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.manifests import an_owner
from tests.twin import objects as a

TRACKED = {"finalizers": ["batch.kubernetes.io/job-tracking"]}
EARLIER = frozenset({"MutableSchedulingDirectivesForSuspendedJobs"})


def test_only_the_tracked_pods_of_jobs_and_of_nobody_are_followed():
    for owner, metadata, keys in (
        (an_owner("Job"), TRACKED, ["shop/web"]),
        (None, TRACKED, ["shop/"]),
        (an_owner("ReplicaSet"), TRACKED, []),
        (an_owner("Job"), {}, []),
    ):
        assert by_tracking_job(a.pod(namespace="shop", owner=owner, metadata=metadata)) == keys


@on_bench("job", job_sync_batch_period=3)
def test_a_running_job_gathers_all_changes_but_those_of_its_spec(bench):
    bench.create(a.job())
    assert (len(bench.all("Pod")), bench.timers) == (1, [(3, "BRIEF")])
    bench.rests_for(3)
    bench.wait(9)
    bench.report("Job/web", active=0)
    assert not bench.writes
    bench.rests_for(3)
    bench.change("Job", suspend=True)
    assert bench.conditions("Job") == {"Suspended": "True JobSuspended"}
    assert "startTime" not in bench.status("Job")
    bench.change("Job", suspend=False)
    bench.become("exit:0")
    bench.wait(9)
    bench.patch("Pod", metadata=TRACKED)
    assert not meta.finalizers(bench.get("Pod"))


@on_bench("job", disabled_gates=EARLIER)
def test_a_suspended_job_of_an_earlier_version_keeps_its_start(bench):
    bench.create(a.job())
    started = bench.status("Job")["startTime"]
    with bench.refusing("DELETE pods/*"):
        bench.change("Job", suspend=True)
        bench.wait(1)
    bench.wait(9)
    assert (bench.status("Job")["startTime"], bench.all("Pod")) == (started, [])


@on_bench("job")
def test_pods_are_released_once_although_the_cache_lags(bench):
    bench.create(a.job(parallelism=3))
    with bench.lagging("Pod"):
        bench.change("Job", suspend=True)
        assert len(bench.sent("PATCH pods/*")) == len(bench.sent("DELETE pods/*")) == 3
        assert bench.sent("PATCH pods/*")[0]["metadata"]["finalizers"] is None
        bench.change("Job", suspend=False)
        assert not bench.asked
    assert len(bench.all("Pod")) == 3


@on_bench("job")
def test_a_cached_end_of_a_pod_that_is_gone_or_replaced_is_not_counted(bench):
    bench.create(a.job(parallelism=2))
    bench.stop()
    names = bench.names("Pod")
    for name in names:
        bench.become("exit:1", name)
    with bench.lagging("Pod"):
        for name in names:
            bench.patch(f"Pod/{name}", metadata={"finalizers": None})
            bench.delete(f"Pod/{name}")
        bench.create(a.pod(names[0]))
        bench.start()
        assert len(bench.sent("POST pods")) == 2
    assert "failed" not in bench.status("Job")


@on_bench("job")
def test_the_pods_of_a_replaced_job_are_released_and_may_be_gone(bench):
    bench.stop()
    bench.create(a.pod(owner=an_owner("Job"), metadata=TRACKED), a.job())
    with bench.refusing("PATCH pods/p", 404):
        bench.start()
    assert bench.writes[:3] == ["PATCH pods/p", "PUT jobs/web/status", "POST pods"]


@pytest.mark.parametrize(
    ("completions", "warnings"), [(None, []), (1, ["Warning TooManySucceededPods"])]
)
@on_bench("job")
def test_more_successes_than_were_asked_for_are_reported(bench, completions, warnings):
    bench.create(a.job(parallelism=0, completions=completions))
    bench.report("Job/web", succeeded=2)
    assert list(bench.events) == [*warnings, "Normal Completed"]


@on_bench("job")
def test_the_time_to_live_counts_from_the_final_condition_whoever_manages_the_job(bench):
    bench.create(a.job(managedBy="example.com/queue", ttlSecondsAfterFinished=5))
    now = bench.clock() + 1
    ends = [
        ("FailureTarget", "True", now + 9),
        ("Complete", "False", now + 9),
        ("Failed", "True", now),
    ]
    listed = [{"type": t, "status": s, "lastTransitionTime": format_time(at)} for t, s, at in ends]
    bench.report("Job/web", conditions=listed, startTime=format_time(now))
    bench.wait(3)
    bench.patch("Job", metadata={"labels": {"look": "again"}})
    assert (bench.writes, bench.timers) == ([], [(1, "EXACT")])
    with bench.refusing("DELETE *", 404):
        bench.wait(9)
    assert bench.writes == ["DELETE jobs/web"]


@on_bench("job")
def test_only_a_pod_with_an_index_or_a_limit_for_it_is_told_so(bench):
    index = "batch.kubernetes.io/job-completion-index"
    count = "batch.kubernetes.io/job-index-failure-count"
    for name, job, prefix, notes in (
        ("plain", a.job(), "plain-", {}),
        ("x" * 60, a.indexed_job(1), "x" * 55 + "-0-", {index: "0"}),
        ("strict", a.indexed_job(1, backoffLimitPerIndex=0), "strict-0-", {index: "0", count: "0"}),
    ):
        job["spec"]["template"]["metadata"]["finalizers"] = a.HOLD
        bench.create(a.meta(job, name=name))
        [pod] = bench.sent("POST pods")
        assert meta.name(pod)[:-5] == pod["metadata"]["generateName"] == prefix
        assert (meta.annotations(pod), meta.labels(pod)["app"]) == (notes, "web")
        assert meta.finalizers(pod) == [*a.HOLD, *TRACKED["finalizers"]]
        assert len(pod["spec"]["containers"][0].get("env", ())) == bool(notes)


@on_bench("job")
def test_an_adopted_pod_is_tracked_until_it_belongs_to_no_job(bench):
    bench.create(a.pod(), a.job(manualSelector=True, selector=a.SELECTOR))
    assert meta.finalizers(bench.get("Pod/p")) == TRACKED["finalizers"]
    bench.patch("Pod/p", metadata={"labels": None})
    assert not meta.finalizers(bench.get("Pod/p"))
