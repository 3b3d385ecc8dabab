"""Jobs: running pods to a number of completions, and what counts as success and failure."""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    condition,
    container,
    controller,
    history,
    pod,
    pods,
    ready_pods,
)

ODD_ONES_FAIL = "exit $((JOB_COMPLETION_INDEX % 2))"
ONLY_THE_FIRST_ENDS = '[ "$JOB_COMPLETION_INDEX" = 0 ] || sleep 3600'


def jobs(namespace: str) -> str:
    return f"/apis/batch/v1/namespaces/{namespace}/jobs"


def job(command: str, **spec: object) -> Json:
    """A Job called `work`, whose pods run the shell `command`."""
    work = {"spec": pod(container(command), restartPolicy="Never")}
    return {"metadata": {"name": "work"}, "spec": {"template": work, **spec}}


def indexed(command: str, completions: int, **spec: object) -> Json:
    """Return an Indexed Job. All indexes run at once unless `parallelism` is given."""
    return job(
        command,
        completionMode="Indexed",
        **{"completions": completions, "parallelism": completions, **spec},
    )


def finished(kube: Client, namespace: str, how: str, reason: str) -> Json:
    """Wait until the Job has the condition `how` (Complete or Failed), and return its status."""

    def look() -> Json:
        found = kube.get(f"{jobs(namespace)}/work")
        assert condition(found, how).get("status") == "True", found["status"]
        return found["status"]

    status = eventually(look, f"the Job is {how}", within=120)
    assert condition({"status": status}, how)["reason"] == reason
    return status


def check_success_policy(
    kube: Client, namespace: str, rule: Json, command: str, succeeded: str
) -> Json:
    """Check that a Job succeeds by the success policy `rule`, and return its status.

    The indexes `succeeded` must have completed, and no pod may still run.
    """
    kube.create(jobs(namespace), indexed(command, 2, successPolicy={"rules": [rule]}))
    status = finished(kube, namespace, "Complete", "SuccessPolicy")
    assert condition({"status": status}, "SuccessCriteriaMet")["reason"] == "SuccessPolicy"
    assert status["completedIndexes"] == succeeded
    assert (status.get("active", 0), status["ready"], status["terminating"]) == (0, 0, 0)
    return status


@pytest.mark.upstream("[sig-apps] Job should delete a job [Conformance]", needs="S")
def test_delete(kube: Client, namespace: str) -> None:
    kube.create(jobs(namespace), job("sleep 3600", completions=4, parallelism=2))
    ready_pods(kube, namespace, 2)
    kube.delete(f"{jobs(namespace)}/work", {"propagationPolicy": "Background"})
    eventually(lambda: not kube.exists(f"{jobs(namespace)}/work"), "the Job is gone")
    eventually(
        lambda: not kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"], "no pods", within=90
    )


@pytest.mark.upstream(
    "[sig-apps] Job should adopt matching orphans and release non-matching pods [Conformance]",
    needs="S",
)
def test_adopts_and_releases(kube: Client, namespace: str) -> None:
    made = kube.create(jobs(namespace), job("sleep 3600", completions=4, parallelism=2))["metadata"]
    name = ready_pods(kube, namespace, 2)[0]["metadata"]["name"]
    path = f"/api/v1/namespaces/{namespace}/pods/{name}"
    kube.patch(path, {"metadata": {"ownerReferences": None}})
    eventually(lambda: controller(kube.get(path))["uid"] == made["uid"], "the Job has it again")
    kube.patch(path, {"metadata": {"labels": None}})
    eventually(lambda: not controller(kube.get(path)), "the Job lets it go")


@pytest.mark.upstream(
    "[sig-apps] Job should apply changes to a job status [Conformance]", needs="S"
)
def test_status(kube: Client, namespace: str) -> None:
    path = f"{jobs(namespace)}/work"
    made = kube.create(jobs(namespace), job("sleep 3600", completions=4, parallelism=2))
    ready_pods(kube, namespace, 2)

    ours = {
        "type": "CustomConditionType",
        "status": "True",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    patch = {"metadata": {"annotations": {"patched": "status"}}, "status": {"conditions": [ours]}}
    patched = kube.patch(f"{path}/status", patch)
    assert patched["metadata"]["annotations"]["patched"] == "status"
    assert condition(patched, "CustomConditionType").items() >= ours.items()

    later = {"lastTransitionTime": "2026-01-01T00:00:01Z"}
    updated = kube.update_on_conflict(
        path, lambda found: condition(found, "CustomConditionType").update(later), sub="/status"
    )
    assert condition(updated, "CustomConditionType").items() >= later.items()
    assert kube.get(f"{path}/status")["metadata"]["uid"] == made["metadata"]["uid"]


@pytest.mark.upstream(
    "[sig-apps] Job should manage the lifecycle of a job [Conformance]", needs="S"
)
def test_lifecycle_from_suspended(kube: Client, namespace: str) -> None:
    path, ours = f"{jobs(namespace)}/work", {"labelSelector": f"run={namespace}"}
    body = job("true", completions=4, parallelism=2, suspend=True)
    body["metadata"]["labels"] = {"run": namespace}
    made = kube.create(jobs(namespace), body)
    patched = kube.patch(path, {"metadata": {"labels": {"step": "patched"}}}, "strategic")
    assert patched["metadata"]["labels"]["step"] == "patched"
    eventually(
        lambda: condition(kube.get(path), "Suspended").get("status") == "True", "it is suspended"
    )
    assert pods(kube, namespace) == []

    def resume(found: Json) -> None:
        found["spec"]["suspend"] = False
        found["metadata"].setdefault("annotations", {})["step"] = "updated"

    assert kube.update_on_conflict(path, resume)["metadata"]["annotations"]["step"] == "updated"
    assert kube.names("/apis/batch/v1/jobs", **ours) == ["work"]
    assert finished(kube, namespace, "Complete", "CompletionsReached")["succeeded"] == 4

    kube.delete(jobs(namespace), {"propagationPolicy": "Background"}, **ours)
    history(kube, jobs(namespace), made, lambda event: event["type"] == "DELETED", **ours)
    assert kube.get("/apis/batch/v1/jobs", **ours)["items"] == []


@pytest.mark.upstream(
    "[sig-apps] Job should create pods for an Indexed job with completion indexes and specified hostname [Conformance]",
    needs="P",
)
def test_indexes(kube: Client, namespace: str) -> None:
    kube.create(jobs(namespace), indexed('test -n "$JOB_COMPLETION_INDEX"', 4, parallelism=2))
    assert finished(kube, namespace, "Complete", "CompletionsReached")["succeeded"] == 4
    hosts = {
        found["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]: found["spec"][
            "hostname"
        ]
        for found in pods(kube, namespace)
        if found["status"]["phase"] == "Succeeded"
    }
    assert hosts == {str(index): f"work-{index}" for index in range(4)}


@pytest.mark.upstream(
    "[sig-apps] Job should allow to use the pod failure policy on exit code to fail the job early [Conformance]",
    needs="P",
)
def test_exit_code_fails_the_job(kube: Client, namespace: str) -> None:
    rule = {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [42]}}
    kube.create(jobs(namespace), job("exit 42", podFailurePolicy={"rules": [rule]}))
    assert finished(kube, namespace, "Failed", "PodFailurePolicy")["failed"] == 1


@pytest.mark.upstream(
    "[sig-apps] Job should allow to use a pod failure policy to ignore failure matching on DisruptionTarget condition [Conformance]",
    needs="P",
)
def test_evictions_do_not_count(kube: Client, namespace: str) -> None:
    """Three pods are evicted although only two may fail. A ConfigMap holds the pods' command."""
    settings = f"/api/v1/namespaces/{namespace}/configmaps"
    kube.create(settings, {"metadata": {"name": "work"}, "data": {"command": "sleep 3600"}})
    body = indexed("exec $TASK", 3, backoffLimit=2)
    reported = {
        "name": "TASK",
        "valueFrom": {"configMapKeyRef": {"name": "work", "key": "command"}},
    }
    body["spec"]["template"]["spec"]["containers"][0]["env"] = [reported]
    rule = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}
    body["spec"]["podFailurePolicy"] = {"rules": [rule]}
    kube.create(jobs(namespace), body)
    evicted = [found["metadata"]["name"] for found in ready_pods(kube, namespace, 3)]
    eventually(
        lambda: kube.get(f"{jobs(namespace)}/work")["status"]["ready"] == 3,
        "the Job counts them as ready",
    )

    kube.patch(f"{settings}/work", {"data": {"command": "true"}})
    for name in evicted:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        kube.create(f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", eviction)
    assert finished(kube, namespace, "Complete", "CompletionsReached")["succeeded"] == 3


@pytest.mark.upstream(
    "[sig-apps] Job should execute all indexes despite some failing when using backoffLimitPerIndex [Conformance]",
    needs="P",
)
def test_backoff_limit_per_index(kube: Client, namespace: str) -> None:
    kube.create(jobs(namespace), indexed(ODD_ONES_FAIL, 4, backoffLimitPerIndex=1))
    status = finished(kube, namespace, "Failed", "FailedIndexes")
    assert (status["completedIndexes"], status["failedIndexes"]) == ("0,2", "1,3")
    assert (status["succeeded"], status["failed"]) == (2, 4)


@pytest.mark.upstream(
    "[sig-apps] Job should mark indexes as failed when the FailIndex action is matched in podFailurePolicy [Conformance]",
    needs="P",
)
def test_exit_code_fails_the_index(kube: Client, namespace: str) -> None:
    rule = {"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [1]}}
    body = indexed(ODD_ONES_FAIL, 2, backoffLimitPerIndex=1, podFailurePolicy={"rules": [rule]})
    kube.create(jobs(namespace), body)
    status = finished(kube, namespace, "Failed", "FailedIndexes")
    assert (status["completedIndexes"], status["failedIndexes"]) == ("0", "1")
    assert (status["succeeded"], status["failed"]) == (1, 1)


@pytest.mark.upstream(
    "[sig-apps] Job with successPolicy succeededCount rule should succeeded even when some indexes remain pending [Conformance]",
    needs="P",
)
def test_success_policy_by_count(kube: Client, namespace: str) -> None:
    check_success_policy(kube, namespace, {"succeededCount": 1}, ONLY_THE_FIRST_ENDS, "0")


@pytest.mark.upstream(
    "[sig-apps] Job with successPolicy succeededIndexes rule should succeeded even when some indexes remain pending [Conformance]",
    needs="P",
)
def test_success_policy_by_index(kube: Client, namespace: str) -> None:
    check_success_policy(kube, namespace, {"succeededIndexes": "0"}, ONLY_THE_FIRST_ENDS, "0")


@pytest.mark.upstream(
    "[sig-apps] Job should run a job to completion when tasks sometimes fail and are locally restarted [Conformance]",
    needs="R",
)
def test_restarted_where_they_are(kube: Client, namespace: str) -> None:
    body = job(
        "test -e /data/tried || { touch /data/tried; exit 1; }", completions=4, parallelism=2
    )
    spec = body["spec"]["template"]["spec"]
    spec |= {"restartPolicy": "OnFailure", "volumes": [{"name": "data", "emptyDir": {}}]}
    spec["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    kube.create(jobs(namespace), body)
    assert finished(kube, namespace, "Complete", "CompletionsReached")["succeeded"] == 4


@pytest.mark.upstream(
    "[sig-apps] Job should terminate job execution when the number of failed indexes exceeds maxFailedIndexes [Conformance]",
    needs="P",
)
def test_most_failed_indexes(kube: Client, namespace: str) -> None:
    limits = {"parallelism": 1, "backoffLimitPerIndex": 0, "maxFailedIndexes": 0}
    kube.create(jobs(namespace), indexed("exit 1", 4, **limits))
    status = finished(kube, namespace, "Failed", "MaxFailedIndexesExceeded")
    assert (status["failedIndexes"], status["failed"]) == ("0", 1)


@pytest.mark.upstream(
    "[sig-apps] Job with successPolicy should succeeded when all indexes succeeded [Conformance]",
    needs="P",
)
def test_success_of_all(kube: Client, namespace: str) -> None:
    status = check_success_policy(kube, namespace, {"succeededCount": 2}, "true", "0,1")
    assert not status.get("failed")
