"""Which of a Job's similar counts, times and identities decides what."""

import pytest

from podling.controlplane.controllers.batch.job_backoff import Streak
from podling.controlplane.controllers.batch.job_pods import plan_job
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import pod
from tests.twin import objects as a

NOW = 10_000
PREFIX = "batch.kubernetes.io/job-"
INDEXED = {"completionMode": "Indexed", "completions": 1}
FORGIVING = {"podFailurePolicy": {"rules": [a.on_exit(7, "Ignore")]}}


def worker(name="p", index=0, failures=0, ignored=0, **fields):
    notes = {
        f"{PREFIX}completion-index": str(index),
        f"{PREFIX}index-failure-count": str(failures),
        f"{PREFIX}index-ignored-failure-count": str(ignored),
    }
    tracked = {"finalizers": [f"{PREFIX}tracking"]}
    return pod(name, uid=f"uid-{name}", annotations=notes, metadata=tracked, **fields)


def exited(code, name="p", ago=5000, **fields):
    end = {"exitCode": code, "finishedAt": format_time(NOW - ago)}
    status = {"containerStatuses": [{"name": "main", "state": {"terminated": end}}]}
    phase = "Failed" if code else "Succeeded"
    return worker(name, phase=phase, ready=False, status=status, **fields)


def plan(*pods, status=None, **spec):
    job = a.job(**spec) | {"status": {"startTime": format_time(1), **(status or {})}}
    return plan_job(job, pods, NOW, 10, False, Streak())


def reasons(found):
    return [each["reason"] for each in found.status.get("conditions", ())]


@pytest.mark.parametrize(("failures", "ignored", "failed"), [(0, 2, ""), (1, 1, ""), (2, 0, "0")])
def test_ignored_failures_do_not_use_up_the_limit_of_an_index(failures, ignored, failed):
    last = exited(1, failures=failures, ignored=ignored)
    found = plan(last, backoffLimitPerIndex=2, **INDEXED, **FORGIVING)
    assert (found.status["failedIndexes"], found.create) == (failed, [] if failed else [0])


def test_an_ignored_failure_delays_the_next_pod_but_does_not_use_up_the_limit_of_the_job():
    found = plan(exited(7, ago=3), backoffLimit=0, **FORGIVING)
    assert (reasons(found), found.create, found.wait) == ([], [], 7)


def test_the_maximum_of_failed_indexes_does_not_count_failed_pods():
    spec = INDEXED | {"completions": 3, "backoffLimitPerIndex": 2, "maxFailedIndexes": 1}
    found = plan(status={"failed": 3, "failedIndexes": "0"}, **spec)
    assert (reasons(found), found.create) == ([], [1])


def test_indexes_reach_up_to_the_completions_whatever_the_parallelism():
    spec = INDEXED | {"completions": 6, "parallelism": 1, "backoffLimitPerIndex": 0}
    policy = {"rules": [{"succeededIndexes": "0,5"}]}
    status = {"completedIndexes": "0,4", "failedIndexes": "1"}
    found = plan(exited(0, index=2), status=status, successPolicy=policy, **spec)
    assert (found.status["completedIndexes"], found.status["failedIndexes"]) == ("0,2,4", "1")
    assert (reasons(found), found.create) == ([], [3])


def test_an_index_that_succeeds_twice_is_one_completion():
    found = plan(exited(0, "p"), exited(0, "q"), **INDEXED | {"completions": 2})
    assert (found.status["succeeded"], reasons(found), found.create) == (1, [], [1])


def test_a_pod_is_active_ready_or_terminating_by_separate_rules():
    pods = [
        worker("ready"),
        worker("unready", ready=False),
        worker("pending", ready=False, phase="Pending"),
        *(worker(name, deleting=True) for name in "xy"),
        exited(1, "over", deleting=True),
    ]
    status = plan(*pods, parallelism=3).status
    assert (status["active"], status["ready"], status["terminating"]) == (3, 1, 2)


@pytest.mark.parametrize(("code", "count"), [(0, "succeeded"), (1, "failed")])
def test_an_ended_pod_is_listed_once_and_by_its_uid(code, count):
    first = plan(exited(code), completions=9).status
    assert first["uncountedTerminatedPods"] == {count: ["uid-p"]}
    assert plan(exited(code), status=first, completions=9).status == first


def test_a_surplus_pod_is_released_and_one_that_awaits_its_replacement_is_not():
    assert plan(worker(), parallelism=0).release == [worker()]
    found = plan(exited(1), backoffLimitPerIndex=1, **INDEXED)
    assert (found.release, found.status["uncountedTerminatedPods"]) == ([], {})


def test_a_success_ends_the_back_off_by_the_time_of_its_end():
    pods = exited(0, "old", ago=1, created=1), exited(1, "young", ago=2, created=NOW - 9)
    assert plan(*pods, completions=2).create == [None]


def test_of_two_equal_attempts_at_an_index_the_one_that_ended_last_sets_the_delay():
    pods = exited(1, "p", ago=1, created=1), exited(1, "q", ago=6, created=2)
    assert plan(*pods, backoffLimitPerIndex=5, **INDEXED).wait == 9


def test_by_default_the_index_of_a_terminating_pod_is_free():
    assert plan(worker(deleting=True), **INDEXED).create == [0]


def test_each_reason_to_end_outweighs_the_later_ones():
    causes = [
        ("PodFailurePolicy", "podFailurePolicy", {"rules": [a.on_exit(1, "FailJob")]}),
        ("BackoffLimitExceeded", "backoffLimit", 0),
        ("DeadlineExceeded", "activeDeadlineSeconds", 1),
        ("MaxFailedIndexesExceeded", "maxFailedIndexes", 0),
        ("FailedIndexes", "backoffLimitPerIndex", 0),
        ("SuccessPolicy", "successPolicy", {"rules": [{"succeededCount": 1}]}),
    ]
    for first, (reason, _, _) in enumerate(causes):
        spec = INDEXED | {field: value for _, field, value in causes[first:]} | {"completions": 2}
        assert reasons(plan(exited(1), exited(0, "q", index=1), **spec)) == [reason]


def test_the_restarts_of_all_containers_of_all_pods_add_up():
    containers = [{"name": name, "restartCount": 1} for name in "xy"]
    pods = [worker(name, status={"containerStatuses": containers}) for name in "pq"]
    template = a.template(restartPolicy="OnFailure")
    assert reasons(plan(*pods, backoffLimit=4, template=template)) == ["BackoffLimitExceeded"]
