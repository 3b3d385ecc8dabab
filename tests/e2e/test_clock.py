"""Advancing a cluster's time, in memory and on real processes."""

import base64
import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from podling.controls.clock.history import KEPT_REVISIONS
from podling.kube.objects.errors import ApiError
from podling.tools.harness.cluster import TestCluster
from podling.tools.harness.clusters import Clusters
from podling.tools.harness.handle import ClusterHandle
from tests.e2e.shell import Shell
from tests.e2e.simulated_objects import workload
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

CORE, APPS, BATCH = (
    f"{prefix}/namespaces/default" for prefix in ("/api/v1", "/apis/apps/v1", "/apis/batch/v1")
)
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
MERGE = "application/merge-patch+json"
NOWHERE = {"nodeSelector": {"no": "node"}}


@pytest.fixture(scope="module")
def machine() -> Iterator[TestCluster]:
    clusters = Clusters()
    try:
        with clusters.fresh(replicas=3, nodes=2, hollow_nodes=2) as cluster:
            yield cluster
    finally:
        clusters.close()


@pytest.fixture
def processes(machine: TestCluster) -> Iterator[TestCluster]:
    yield machine
    for path in (f"{BATCH}/cronjobs", f"{BATCH}/jobs", f"{APPS}/deployments", f"{CORE}/pods"):
        machine.api.request("DELETE", path, {"propagationPolicy": "Background"})
    machine.clock.advance("1m")


@pytest.fixture(params=["podling_api", pytest.param("processes", marks=pytest.mark.release)])
def cluster(request: pytest.FixtureRequest) -> ClusterHandle:
    return request.getfixturevalue(request.param)


def pod_spec(script: str, **more: object) -> dict:
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", script]}
    return {"containers": [container], **more}


def job_spec(script: str, pod: dict | None = None, **more: object) -> dict:
    return {"template": {"spec": pod_spec(script, restartPolicy="Never", **(pod or {}))}, **more}


def create(cluster: ClusterHandle, path: str, name: str, spec: dict) -> dict:
    return cluster.api.request("POST", path, {"metadata": {"name": name}, "spec": spec})


def create_deployment(cluster: ClusterHandle, name: str, pod: dict, **more: object) -> None:
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": pod_spec("exec sleep 1000", **pod)}
    spec = {"selector": {"matchLabels": labels}, "template": template, **more}
    create(cluster, f"{APPS}/deployments", name, spec)


def items(cluster: ClusterHandle, path: str) -> list[dict]:
    return cluster.api.request("GET", path)["items"]


def status(cluster: ClusterHandle, path: str) -> dict:
    return cluster.api.request("GET", path)["status"]


def condition(found: dict, kind: str) -> dict:
    return next(each for each in found["conditions"] if each["type"] == kind)


def seconds(begin: str, end: str) -> float:
    return (datetime.fromisoformat(end) - datetime.fromisoformat(begin)).total_seconds()


def history(cluster: ClusterHandle, path: str, since: dict) -> list[dict]:
    """Return the watch events of a collection after the write that returned `since`."""
    version = since["metadata"]["resourceVersion"]
    connection = cluster.api.connect()
    connection.request("GET", f"{path}?watch=1&timeoutSeconds=1&resourceVersion={version}")
    events = [json.loads(line) for line in connection.getresponse()]
    connection.close()
    return events


def liveness(cluster: ClusterHandle) -> list:
    """Return what changes if a node stops being Ready for a moment, or another leader follows."""
    nodes = [condition(each["status"], "Ready") for each in items(cluster, "/api/v1/nodes")]
    leases = [each["spec"] for each in items(cluster, LEASES)]
    return [(each["status"], each["lastTransitionTime"]) for each in nodes] + [
        (each["holderIdentity"], each.get("acquireTime")) for each in leases
    ]


@pytest.mark.ci
def test_an_hourly_cron_job_fires_every_hour_while_nodes_and_leaders_stay(
    cluster: ClusterHandle,
) -> None:
    before, start = liveness(cluster), cluster.clock.now()
    minute = (start.minute + 30) % 60
    spec = {
        "schedule": f"{minute} * * * *",
        "timeZone": "UTC",
        "concurrencyPolicy": "Forbid",
        "jobTemplate": {"spec": job_spec("true")},
    }
    made = create(cluster, f"{BATCH}/cronjobs", "hourly", spec)

    end = cluster.clock.advance("25h")

    assert timedelta(hours=25) <= end - start < timedelta(hours=25, minutes=2)
    kept = items(cluster, f"{BATCH}/jobs")
    assert [each["status"]["succeeded"] for each in kept] == [1, 1, 1]
    pods = items(cluster, f"{CORE}/pods")
    assert len(pods) == 3
    for pod in pods:
        ended = pod["status"]["containerStatuses"][0]["state"]["terminated"]
        assert 0 <= seconds(pod["metadata"]["creationTimestamp"], ended["startedAt"]) < 30
    events = history(cluster, f"{BATCH}/jobs", made)
    jobs = [each["object"]["metadata"] for each in events if each["type"] == "ADDED"]
    first = (start + timedelta(minutes=30)).replace(second=0, microsecond=0)
    late = [
        datetime.fromisoformat(job["creationTimestamp"]) - (first + timedelta(hours=hour))
        for hour, job in enumerate(jobs)
    ]
    assert len(late) == 25
    assert all(timedelta(0) <= each < timedelta(seconds=30) for each in late)
    assert liveness(cluster) == before


@pytest.mark.ci
def test_a_job_fails_at_its_deadline_and_is_deleted_after_its_ttl(cluster: ClusterHandle) -> None:
    spec = job_spec("true", NOWHERE, activeDeadlineSeconds=3600, ttlSecondsAfterFinished=7200)
    create(cluster, f"{BATCH}/jobs", "stuck", spec)

    cluster.clock.advance(timedelta(hours=2, minutes=58))
    found = status(cluster, f"{BATCH}/jobs/stuck")
    failed = condition(found, "Failed")
    assert failed["reason"] == "DeadlineExceeded"
    assert 3600 <= seconds(found["startTime"], failed["lastTransitionTime"]) < 3630

    cluster.clock.advance(180)
    assert not items(cluster, f"{BATCH}/jobs")


@pytest.mark.ci
def test_a_pod_is_stopped_at_its_deadline(cluster: ClusterHandle) -> None:
    spec = pod_spec("trap '' TERM; sleep 1000", activeDeadlineSeconds=600)
    create(cluster, f"{CORE}/pods", "slow", spec | {"terminationGracePeriodSeconds": 100})

    cluster.clock.advance("9m")
    assert status(cluster, f"{CORE}/pods/slow")["phase"] == "Running"
    cluster.clock.advance("1h")
    found = status(cluster, f"{CORE}/pods/slow")
    assert (found["phase"], found["reason"]) == ("Failed", "DeadlineExceeded")
    ended = found["containerStatuses"][0]["state"]["terminated"]
    assert 600 <= seconds(found["startTime"], ended["finishedAt"]) < 730


@pytest.mark.ci
def test_deployments_become_available_or_miss_their_deadline(cluster: ClusterHandle) -> None:
    create_deployment(cluster, "slow", {}, minReadySeconds=300)
    create_deployment(cluster, "stuck", NOWHERE, progressDeadlineSeconds=900)

    cluster.clock.advance("4m")
    slow = status(cluster, f"{APPS}/deployments/slow")
    assert (slow["readyReplicas"], slow.get("availableReplicas", 0)) == (1, 0)

    cluster.clock.advance("1h")
    slow, stuck = items(cluster, f"{APPS}/deployments")
    available = condition(slow["status"], "Available")
    assert available["status"] == "True"
    assert 300 <= seconds(slow["metadata"]["creationTimestamp"], available["lastUpdateTime"]) < 330
    progress = condition(stuck["status"], "Progressing")
    assert progress["reason"] == "ProgressDeadlineExceeded"
    assert 900 <= seconds(stuck["metadata"]["creationTimestamp"], progress["lastUpdateTime"]) < 930


@pytest.mark.ci
def test_a_toleration_runs_out(cluster: ClusterHandle) -> None:
    toleration = {"key": "drain", "operator": "Exists", "effect": "NoExecute"}
    spec = pod_spec("exec sleep 1000", tolerations=[toleration | {"tolerationSeconds": 3600}])
    create(cluster, f"{CORE}/pods", "patient", spec)
    cluster.clock.wait_until_idle()
    node = "/api/v1/nodes/" + items(cluster, f"{CORE}/pods")[0]["spec"]["nodeName"]
    taints = [{"key": "drain", "effect": "NoExecute"}]
    cluster.api.request("PATCH", node, {"spec": {"taints": taints}}, content_type=MERGE)

    cluster.clock.advance("59m")
    assert "deletionTimestamp" not in items(cluster, f"{CORE}/pods")[0]["metadata"]
    cluster.clock.advance("2m")
    assert not items(cluster, f"{CORE}/pods")
    cluster.api.request("PATCH", node, {"spec": {"taints": None}}, content_type=MERGE)


@pytest.mark.ci
def test_events_expire_after_an_hour(cluster: ClusterHandle) -> None:
    event = {"metadata": {"name": "old"}, "involvedObject": {"namespace": "default"}}
    cluster.api.request("POST", f"{CORE}/events", event)
    old = f"{CORE}/events?fieldSelector=metadata.name=old"

    cluster.clock.advance("58m")
    assert items(cluster, old)
    cluster.clock.advance("3m")
    assert not items(cluster, old)


@pytest.mark.ci
def test_tokens_and_certificates_stay_on_real_time(cluster: ClusterHandle) -> None:
    def token() -> str:
        path = f"{CORE}/serviceaccounts/default/token"
        return cluster.api.request("POST", path, {"spec": {}})["status"]["token"]

    cluster.clock.wait_until_idle()
    old = token()
    cluster.clock.advance("366d")

    for each in (old, token()):
        reviews = "/apis/authentication.k8s.io/v1/tokenreviews"
        review = cluster.api.request("POST", reviews, {"spec": {"token": each}})
        assert review["status"]["authenticated"]
        claims = json.loads(base64.urlsafe_b64decode(each.split(".")[1] + "=="))
        assert claims["nbf"] <= datetime.now(UTC).timestamp() < claims["exp"]
    certificate = signed_certificate(cluster)
    assert certificate.not_valid_before_utc < datetime.now(UTC) < certificate.not_valid_after_utc


def signed_certificate(cluster: ClusterHandle) -> x509.Certificate:
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "alice")])
    key = ec.generate_private_key(ec.SECP256R1())
    request = x509.CertificateSigningRequestBuilder(name).sign(key, hashes.SHA256())
    spec = {
        "request": base64.b64encode(request.public_bytes(serialization.Encoding.PEM)).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": ["client auth"],
        "expirationSeconds": 3600,
    }
    made = create(cluster, REQUESTS, "alice", spec)
    made["status"] = {"conditions": [{"type": "Approved", "status": "True"}]}
    cluster.api.request("PUT", f"{REQUESTS}/alice/approval", made)
    cluster.clock.wait_until_idle()
    pem = base64.b64decode(status(cluster, f"{REQUESTS}/alice")["certificate"])
    return x509.load_pem_x509_certificate(pem)


@pytest.mark.release
def test_a_long_advance_keeps_a_bounded_history(podling_api: ClusterHandle) -> None:
    def revision() -> int:
        return int(podling_api.api.request("GET", "/api/v1/nodes")["metadata"]["resourceVersion"])

    def oldest_kept() -> int:
        lines = podling_api.kubectl("get", "--raw", "/podling/v1/writes").splitlines()
        return json.loads(lines[0])["after"]

    podling_api.kubectl("create", "cronjob", "tick", "--image=busybox", "--schedule=* * * * *")
    while revision() < 3 * KEPT_REVISIONS:
        podling_api.clock.advance("2h", timeout=200)
    assert KEPT_REVISIONS <= revision() - oldest_kept() < 3 * KEPT_REVISIONS
    assert oldest_kept() > KEPT_REVISIONS


@pytest.mark.ci
def test_an_advance_that_takes_too_long_stops_where_it_is(podling_api: ClusterHandle) -> None:
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": job_spec("true")}}
    create(podling_api, f"{BATCH}/cronjobs", "often", spec)

    with pytest.raises(ApiError, match=r"advanced by only \d+ of 2592000 s") as refusal:
        podling_api.clock.advance("30d", timeout=0.3)

    assert refusal.value.code == 504
    reached = podling_api.clock.offset()
    podling_api.clock.advance("1m")
    assert (podling_api.clock.offset() - reached).total_seconds() == pytest.approx(60)


@pytest.mark.ci
def test_a_bad_duration_is_refused_and_changes_nothing(cluster: ClusterHandle) -> None:
    before = cluster.clock.offset()
    for duration, text in [
        ("-1h", "cannot go back"),
        (-1, "cannot go back"),
        ("367d", "at most 366 days"),
        (1e300, "at most 366 days"),
        (float("nan"), "not a duration"),
        ("25", "not a duration"),
        ("", "not a duration"),
    ]:
        with pytest.raises(ApiError, match=text) as refusal:
            cluster.clock.advance(duration)
        assert refusal.value.code == 400
    assert cluster.clock.offset() == before


@pytest.mark.ci
def test_a_simulated_crash_loop_backs_off_and_then_is_thinned_out(podling_api) -> None:
    def restarts() -> int:
        return status(podling_api, f"{CORE}/pods/crashing")["containerStatuses"][0]["restartCount"]

    podling_api.pods.fail("crashing")
    create(podling_api, f"{CORE}/pods", "crashing", pod_spec("exit 1"))

    podling_api.clock.advance("4m")
    assert restarts() == 5  # After 0, 10, 30, 70 and 150 seconds.
    podling_api.clock.advance("366d")
    assert 15 <= restarts() < 30


@pytest.mark.release
def test_back_offs_end_and_a_crash_loop_does_not_hold_up_a_month(processes: TestCluster) -> None:
    real = {"nodeName": "node-1"}
    create(processes, f"{CORE}/pods", "crashing", pod_spec("exit 1", **real))
    create(processes, f"{BATCH}/jobs", "failing", job_spec("exit 1", real, backoffLimit=8))

    processes.clock.advance("30d")

    container = status(processes, f"{CORE}/pods/crashing")["containerStatuses"][0]
    assert 10 < container["restartCount"] < 60
    job = status(processes, f"{BATCH}/jobs/failing")
    failed = condition(job, "Failed")
    assert (job["failed"], failed["reason"]) == (9, "BackoffLimitExceeded")
    assert 240 < seconds(job["startTime"], failed["lastTransitionTime"]) < 330


@pytest.mark.release
def test_an_autoscaler_scales_down_when_its_window_has_passed(processes: TestCluster) -> None:
    create_deployment(processes, "idle", {"nodeName": "node-1"}, replicas=3)
    processes.clock.advance("10m")
    target = {"type": "AverageValue", "averageValue": "10Gi"}
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "idle"},
        "maxReplicas": 3,
        "metrics": [{"type": "Resource", "resource": {"name": "memory", "target": target}}],
    }
    path = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
    made = create(processes, path, "idle", spec)

    processes.clock.advance("25h")

    found = status(processes, f"{path}/idle")
    assert found["desiredReplicas"] == 1
    assert 300 <= seconds(made["metadata"]["creationTimestamp"], found["lastScaleTime"]) < 330
    processes.api.request("DELETE", f"{path}/idle")


@pytest.mark.release
def test_paused_killed_and_restarted_processes_get_the_time(processes: TestCluster) -> None:
    def started_on(node: str, name: str) -> datetime:
        create(processes, f"{CORE}/pods", name, pod_spec("exec sleep 1000", nodeName=node))
        path = f"{CORE}/pods/{name}"
        eventually(lambda: status(processes, path)["phase"] == "Running", 30, lambda: name)
        return datetime.fromisoformat(status(processes, path)["startTime"])

    processes.chaos.pause("node-1")
    processes.chaos.kill("node-2")
    end = processes.clock.advance("7d").replace(microsecond=0)
    processes.chaos.resume("node-1")
    processes.up()
    assert started_on("node-1", "resumed") >= end
    assert started_on("node-2", "restarted") >= end

    offset = processes.clock.offset()
    processes.launcher.down(purge=False)
    processes.up()
    assert processes.clock.offset() == offset
    assert started_on("hollow-1", "later") >= end


@pytest.mark.release
def test_the_command_advances_a_cluster_whose_backup_keeps_the_time(
    podling: Shell, tmp_path: Path
) -> None:
    podling("up", "--replicas=1", "--nodes=0")
    assert "which is real time" in podling("clock", "show")
    assert "cannot go back" in podling("clock", "advance", "-1h", fails=True)
    assert "25h30m ahead of real time" in podling("clock", "advance", "1d1h30m")
    assert "clock is 25h30m ahead of real time" in podling("status")

    podling("backup", str(tmp_path / "backup"))
    podling("down", "--purge")
    podling("up", f"--restore={tmp_path}/backup")
    assert json.loads(podling("clock", "show", "-o", "json"))["offsetSeconds"] == 91800


@pytest.mark.release
def test_the_status_of_an_in_memory_cluster_shows_the_offset(podling: Shell) -> None:
    podling("up", "--in-memory")
    podling("clock", "advance", "90s")
    assert podling.status()["clock_offset_seconds"] == 90


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet", "StatefulSet"])
def test_pods_that_are_rejected_forever_do_not_hold_up_an_advance(podling_api, kind):
    rejected = workload(kind)
    sysctls = [{"name": "kernel.msgmax", "value": "1"}]
    rejected["spec"]["template"]["spec"]["securityContext"] = {"sysctls": sysctls}
    podling_api.apply(rejected)
    podling_api.clock.advance("30d", timeout=60)
    assert podling_api.clock.offset() == timedelta(days=30)
