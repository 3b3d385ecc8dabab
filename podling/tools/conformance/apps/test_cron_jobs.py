"""CronJobs. They run at most once a minute, and a missed minute is made up for immediately."""

from datetime import UTC, datetime, timedelta

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.workloads import condition, container, history, holds, pod

EVERY_MINUTE = "*/1 * * * ?"


def cron_jobs(namespace: str) -> str:
    return f"/apis/batch/v1/namespaces/{namespace}/cronjobs"


def cron_job(
    name: str, command: str = "sleep 300", schedule: str = EVERY_MINUTE, **spec: object
) -> Json:
    work = {"spec": {"template": {"spec": pod(container(command), restartPolicy="OnFailure")}}}
    return {"metadata": {"name": name}, "spec": {"schedule": schedule, "jobTemplate": work, **spec}}


def start(kube: Client, namespace: str, name: str, **spec: object) -> None:
    """Create a CronJob that appears to have missed a minute, so that its first Job is due now."""
    kube.create(cron_jobs(namespace), cron_job(name, **spec))
    missed = (datetime.now(UTC) - timedelta(seconds=90)).strftime("%Y-%m-%dT%H:%M:%SZ")
    kube.patch(f"{cron_jobs(namespace)}/{name}/status", {"status": {"lastScheduleTime": missed}})


def active(kube: Client, namespace: str, name: str) -> list[str]:
    """Return a CronJob's unfinished Jobs, after checking that its status lists exactly those."""
    listed = kube.get(f"{cron_jobs(namespace)}/{name}")["status"].get("active", [])
    found = {
        job["metadata"]["name"]
        for job in kube.get(f"/apis/batch/v1/namespaces/{namespace}/jobs")["items"]
        if job["metadata"]["ownerReferences"][0]["name"] == name
        and "deletionTimestamp" not in job["metadata"]
        and not condition(job, "Complete")
    }
    assert {job["name"] for job in listed} == found
    return sorted(found)


def wait_until_active(kube: Client, namespace: str, name: str, count: int) -> list[str]:
    def look() -> list[str]:
        found = active(kube, namespace, name)
        assert len(found) == count, found
        return found

    return eventually(look, f"{count} Jobs of {name}", within=90)


@pytest.mark.upstream(
    "[sig-apps] CronJob should schedule multiple jobs concurrently [Conformance]", needs="C"
)
def test_allow(kube: Client, namespace: str) -> None:
    start(kube, namespace, "allow", concurrencyPolicy="Allow")
    wait_until_active(kube, namespace, "allow", 2)


@pytest.mark.upstream(
    "[sig-apps] CronJob should not schedule jobs when suspended [Conformance] [Slow]", needs="C"
)
def test_suspended(kube: Client, namespace: str) -> None:
    """A second, unsuspended CronJob proves that a Job was due."""
    start(kube, namespace, "suspended", suspend=True)
    start(kube, namespace, "running")
    wait_until_active(kube, namespace, "running", 1)
    holds(lambda: not active(kube, namespace, "suspended"), "it has no Jobs")


@pytest.mark.upstream(
    "[sig-apps] CronJob should not schedule new jobs when ForbidConcurrent [Conformance] [Slow]",
    needs="C",
)
def test_forbid(kube: Client, namespace: str) -> None:
    """A second CronJob, which allows concurrency, proves that another Job was due."""
    start(kube, namespace, "forbid", concurrencyPolicy="Forbid")
    first = wait_until_active(kube, namespace, "forbid", 1)
    start(kube, namespace, "allow", concurrencyPolicy="Allow")
    wait_until_active(kube, namespace, "allow", 2)
    holds(lambda: active(kube, namespace, "forbid") == first, "it has its first Job alone")


@pytest.mark.upstream(
    "[sig-apps] CronJob should replace jobs when ReplaceConcurrent [Conformance]", needs="C"
)
def test_replace(kube: Client, namespace: str) -> None:
    start(kube, namespace, "replace", concurrencyPolicy="Replace")
    first = wait_until_active(kube, namespace, "replace", 1)

    def replaced() -> bool:
        now = active(kube, namespace, "replace")
        return len(now) == 1 and now != first

    eventually(replaced, "another Job in place of the first", within=90)


@pytest.mark.upstream(
    "[sig-apps] CronJob should support CronJob API operations [Conformance]", needs="A"
)
def test_api(kube: Client, namespace: str) -> None:
    path, ours = f"{cron_jobs(namespace)}/yearly", {"labelSelector": f"run={namespace}"}
    body = cron_job(
        "yearly", "true", "0 0 1 1 ?", successfulJobsHistoryLimit=1, failedJobsHistoryLimit=0
    )
    body["metadata"]["labels"] = {"run": namespace}
    made = kube.create(cron_jobs(namespace), body)
    uid = made["metadata"]["uid"]
    assert kube.get(path)["metadata"]["uid"] == uid
    for collection in (cron_jobs(namespace), "/apis/batch/v1/cronjobs"):
        assert [found["metadata"]["uid"] for found in kube.get(collection, **ours)["items"]] == [
            uid
        ]

    annotations = kube.patch(path, {"metadata": {"annotations": {"patched": "yes"}}})["metadata"][
        "annotations"
    ]
    assert annotations == {"patched": "yes"}
    updated = kube.update_on_conflict(
        path, lambda found: found["metadata"]["annotations"].update(updated="yes")
    )
    assert updated["metadata"]["annotations"] == {"patched": "yes", "updated": "yes"}
    for collection in (cron_jobs(namespace), "/apis/batch/v1/cronjobs"):
        seen = history(
            kube,
            collection,
            made,
            lambda event: "updated" in event["object"]["metadata"]["annotations"],
            **ours,
        )
        assert [event["type"] for event in seen] == ["MODIFIED", "MODIFIED"]

    first, second = ({"lastScheduleTime": f"2026-01-01T00:00:0{second}Z"} for second in (1, 2))
    patched = kube.patch(
        f"{path}/status", {"metadata": {"annotations": {"patched": "status"}}, "status": first}
    )
    assert patched["metadata"]["annotations"]["patched"] == "status"
    assert patched["status"]["lastScheduleTime"] == first["lastScheduleTime"]
    updated = kube.update_on_conflict(
        path, lambda found: found["status"].update(second), sub="/status"
    )
    assert updated["status"]["lastScheduleTime"] == second["lastScheduleTime"]
    assert kube.get(f"{path}/status")["metadata"]["uid"] == uid

    kube.create(cron_jobs(namespace), {**body, "metadata": {"name": "other"}})
    kube.delete(f"{cron_jobs(namespace)}/other")
    with pytest.raises(StatusError) as error:
        kube.get(f"{cron_jobs(namespace)}/other")
    assert error.value.code == 404
    kube.delete(cron_jobs(namespace), **ours)
    assert kube.get(cron_jobs(namespace), **ours)["items"] == []
