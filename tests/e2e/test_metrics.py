"""What a running cluster tells of itself."""

import json
import re
from typing import Any

import pytest

from podling.controlplane.store.machine import commands
from podling.tools.harness.cluster import TestCluster
from tests.e2e.monitored import run_workload
from tests.metrics import samples, values
from tests.waiting import eventually

pytestmark = [pytest.mark.ci, pytest.mark.e2e]

METRICS = (
    'apiserver_request_total{code="200"',
    "etcd_server_has_leader 1.0",
    "etcd_disk_wal_fsync_duration_seconds_count",
    "podling_event_loop_lag_seconds_count",
    'podling_gc_pause_seconds_count{generation="2"}',
    "process_cpu_seconds_total",
)


def test_a_replica_tells_its_metrics(podling_cluster: TestCluster) -> None:
    text = podling_cluster.kubectl("get", "--raw", "/metrics")
    assert [name for name in METRICS if f"\n{name}" not in text] == []


def test_a_replica_tells_its_state(podling_cluster: TestCluster) -> None:
    def state() -> Any:
        return json.loads(podling_cluster.kubectl("get", "--raw", "/debug/state"))

    assert state()["replica"]["leader_id"]
    # A new cluster is ready before its leader has raised the cluster version.
    eventually(
        lambda: state()["store"]["cluster_version"] == commands.VERSION,
        30,
        lambda: f"cluster version {commands.VERSION}: {state()['store']}",
    )


NODE = "/api/v1/nodes/node-1/proxy"
STANDARD = {
    "/metrics": """
        aggregator_unavailable_apiservice apiserver_client_certificate_expiration_seconds_count
        apiserver_request_sli_duration_seconds_count kubernetes_build_info
        scheduler_pod_scheduling_sli_duration_seconds_count
        scheduler_scheduling_algorithm_duration_seconds_count
        scheduler_scheduling_attempt_duration_seconds_count
        scheduler_volume_scheduling_duration_seconds_count apiserver_request_terminations_total
        workqueue_adds_total workqueue_depth workqueue_queue_duration_seconds_count
    """,
    f"{NODE}/metrics": """
        kubelet_certificate_manager_client_ttl_seconds
        kubelet_certificate_manager_server_ttl_seconds kubelet_evictions
        kubelet_pleg_relist_duration_seconds_count kubelet_pod_start_duration_seconds_count
        kubelet_pod_worker_duration_seconds_count kubelet_runtime_operations_total
        kubeproxy_sync_proxy_rules_duration_seconds_count kubernetes_build_info
        rest_client_request_duration_seconds_count rest_client_requests_total
        storage_operation_duration_seconds_count volume_manager_total_volumes
    """,
    f"{NODE}/metrics/probes": "prober_probe_total",
    f"{NODE}/metrics/slis": "kubernetes_healthcheck",
}


def test_every_component_has_the_series_that_standard_dashboards_use(podling_namespace, tmp_path):
    kubectl = podling_namespace.kubectl
    run_workload(kubectl, tmp_path)
    for path, names in STANDARD.items():
        text = kubectl("get", "--raw", path)
        assert set(names.split()) - set(re.findall(r"^\w+", text, re.MULTILINE)) == set()
        series = [(sample.name, *sorted(sample.labels.items())) for sample in samples(text)]
        assert len(series) == len(set(series)), f"{path} repeats a series"
    text = kubectl("get", "--raw", f"{NODE}/metrics")
    seconds = values(text, "kubelet_certificate_manager_client_ttl_seconds")[""]
    assert round(seconds / (365 * 86400)) == 10
    assert "200 GET" in values(text, "rest_client_requests_total", "code", "method")
    text = kubectl("get", "--raw", "/metrics")
    lifetimes = values(text, "apiserver_client_certificate_expiration_seconds_bucket", "le")
    assert lifetimes["0"] == 0 < lifetimes["+Inf"]
