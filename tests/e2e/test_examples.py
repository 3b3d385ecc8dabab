"""The examples, as their first lines say to use them."""

import json
import shutil
import subprocess
from collections import Counter
from urllib.parse import quote

import pytest

from podling.tools.harness.cluster import ClusterNamespace, TestCluster
from tests.e2e.shell import EXAMPLES, Shell
from tests.e2e.store_members import ENVIRONMENT, ETCDCTL
from tests.e2e.waiting import fetch
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]


def etcdctl(endpoint: str, *words: str) -> str:
    return subprocess.run(
        [str(ETCDCTL), f"--endpoints={endpoint}", "--command-timeout=60s", *words],
        env=ENVIRONMENT | {"ETCDCTL_API": "3"},
        capture_output=True,
        text=True,
        check=True,
    ).stdout


@pytest.mark.skipif(ETCDCTL is None, reason="etcdctl is not installed")
def test_a_database_keeps_its_data_when_all_its_members_are_deleted(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "2")
    podling("kubectl", "apply", "-f", str(EXAMPLES / "database" / "database.yaml"))

    def member() -> str:
        for state in ("create", "condition=Ready"):  # The set's status may still be the old one.
            podling("kubectl", "wait", f"--for={state}", "pod/database-1", "--timeout=120s")
        podling("kubectl", "rollout", "status", "statefulset/database", "--timeout=120s")
        path = "-o=jsonpath={.status.podIP}"
        return f"http://{podling('kubectl', 'get', 'pod', 'database-1', path)}:2379"

    etcdctl(member(), "put", "city", "Bern")
    podling("kubectl", "delete", "pod", "-l", "app=database")
    assert etcdctl(member(), "get", "city", "--print-value-only") == "Bern\n"


def test_a_job_of_three_parts_is_made_from_a_cron_job(podling_namespace: ClusterNamespace) -> None:
    kubectl = podling_namespace.kubectl
    kubectl("apply", "-f", str(EXAMPLES / "report.yaml"))
    kubectl("create", "job", "now", "--from=cronjob/report")
    kubectl("wait", "--for=condition=Complete", "job/now", "--timeout=90s")
    said = kubectl("logs", "-l", "batch.kubernetes.io/job-name=now")
    assert sorted(said.splitlines()) == [f"part {number} is done" for number in range(3)]


def test_a_queue_is_filled_and_emptied_by_jobs(podling_namespace: ClusterNamespace) -> None:
    kubectl = podling_namespace.kubectl
    # Suspended, or they would add Jobs of their own when the test runs on the hour.
    manifest = (EXAMPLES / "queue.yaml").read_text()
    kubectl(
        "apply", "-f", "-", stdin=manifest.replace("  schedule:", "  suspend: true\n  schedule:")
    )
    for job in ("fill", "work"):
        kubectl("create", "job", job, f"--from=cronjob/{job}")
        kubectl("wait", "--for=condition=Complete", f"job/{job}", "--timeout=90s")
    said = kubectl("logs", "-l", "job-name=work", "--tail=-1")
    assert sorted(said.splitlines()) == sorted(f"task-{number} is done" for number in range(1, 13))


def test_a_canary_gets_a_share_of_the_traffic_and_is_promoted(
    podling_namespace: ClusterNamespace,
) -> None:
    kubectl = podling_namespace.kubectl
    kubectl("apply", "-f", str(EXAMPLES / "canary.yaml"))
    for name in ("shop", "shop-canary"):
        kubectl("rollout", "status", f"deployment/{name}", "--timeout=90s")
    address = kubectl("get", "service", "shop", "-o=jsonpath={.spec.clusterIP}")

    def versions() -> Counter[str]:
        return Counter(fetch(f"http://{address}:8080").strip() for _ in range(40))

    eventually(
        lambda: versions() == {"version 1": 30, "version 2": 10}, 60, lambda: f"{versions()}"
    )
    kubectl("set", "env", "deployment/shop", "VERSION=2")
    kubectl("rollout", "status", "deployment/shop", "--timeout=90s")
    kubectl("scale", "deployment/shop-canary", "--replicas=0")
    eventually(lambda: versions() == {"version 2": 40}, 60, lambda: f"{versions()}")


def test_an_autoscaler_follows_the_load_up_and_down(podling_namespace: ClusterNamespace) -> None:
    kubectl = podling_namespace.kubectl
    kubectl("apply", "-f", str(EXAMPLES / "autoscaling.yaml"))

    def replicas() -> int:
        return int(kubectl("get", "deployment/server", "-o=jsonpath={.spec.replicas}"))

    kubectl("scale", "deployment/load", "--replicas=2")
    eventually(lambda: replicas() > 1, 120, lambda: kubectl("describe", "hpa", "server"))
    assert "server-" in kubectl("top", "pods")
    kubectl("scale", "deployment/load", "--replicas=0")
    eventually(lambda: replicas() == 1, 120, lambda: kubectl("describe", "hpa", "server"))


@pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed")
@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
def test_prometheus_scrapes_what_service_monitors_select(podling_cluster: TestCluster) -> None:
    folder, kubectl = (
        EXAMPLES / "monitoring",
        ClusterNamespace(podling_cluster, "monitoring").kubectl,
    )
    kubectl("apply", "-f", str(folder / "servicemonitors.yaml"))
    kubectl("apply", "-k", str(folder))
    for workload in ("statefulset/prometheus", "daemonset/log-collector"):
        kubectl("rollout", "status", workload, "--timeout=90s")

    def answers(query: str) -> None:
        path = "/api/v1/namespaces/monitoring/pods/prometheus-0:9090/proxy/api/v1/query"
        get = ("get", "--raw", f"{path}?query={quote(query)}")
        eventually(lambda: bool(json.loads(kubectl(*get))["data"]["result"]), 120, lambda: query)

    for job, targets in {"shop": 2, "kubelet": 4, "kubernetes": 1}.items():
        answers(f'sum(up{{job="{job}"}}) == {targets}')
    for panel in json.loads((folder / "dashboard.json").read_text())["panels"]:
        answers(panel["targets"][0]["expr"])
    logs = ("exec", "daemonset/log-collector", "--", "sh", "-c", "cat /collected/*")
    eventually(lambda: " sold " in kubectl(*logs), 60, lambda: "the shop's log to be collected")
    kubectl("delete", "servicemonitor", "shop")
    answers('absent(up{job="shop"})')
