"""What a kubelet's metrics say of its own work."""

import asyncio

import grpc
from prometheus_client import CollectorRegistry

from podling.kube import kinds
from podling.node.kubelet.cri.metrics import RuntimeMetrics
from podling.node.kubelet.pods.metrics import PodMetrics, WorkerMetrics
from tests.metrics import values
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.steps import COMMAND, served
from tests.node.kubelet.virtual_node import on_virtual_node


@on_virtual_node
async def test_a_start_is_counted_once_and_not_again_by_the_next_kubelet(node):
    await node.run(pod())
    assert values(node.metrics, "kubelet_pod_start_duration_seconds_count") == {"": 1}
    await node.stop()
    await node.start()
    await asyncio.sleep(5)
    assert not values(node.metrics, "kubelet_pod_start_duration_seconds_count")


@on_virtual_node
async def test_only_failed_runtime_calls_count_as_errors(node):
    node.wire.answers["CreateContainer"] = grpc.StatusCode.UNAVAILABLE
    await node.run(pod())
    tries = len(node.wire.requests("CreateContainer"))
    calls = values(node.metrics, "kubelet_runtime_operations_total", "operation_type")
    errors = values(node.metrics, "kubelet_runtime_operations_errors_total", "operation_type")
    assert (calls["run_podsandbox"], calls["create_container"]) == (1, tries)
    assert (errors["run_podsandbox"], errors["create_container"]) == (0, tries)


@on_virtual_node
async def test_a_volume_is_desired_before_it_is_mounted_and_goes_with_its_pod(node):
    def states():
        plugin = "kubernetes.io/configmap"
        return values(node.metrics, "volume_manager_total_volumes", "state", plugin_name=plugin)

    container = container_spec(volumeMounts=[{"name": "v", "mountPath": "/v"}])
    await node.run(pod(container=container, volumes=[{"name": "v", "configMap": {"name": "a"}}]))
    assert states() == {"desired_state_of_world": 1, "actual_state_of_world": 0}
    await node.create(kinds.CONFIG_MAP, "a")
    await asyncio.sleep(30)
    assert states() == {"desired_state_of_world": 1, "actual_state_of_world": 1}
    mounts = values(node.metrics, "storage_operation_duration_seconds_count", "status")
    assert mounts.keys() == {"fail-unknown", "success"}
    await node.delete()
    assert not states()


@on_virtual_node
async def test_probes_are_counted_until_their_pod_is_gone(node):
    api = served(node)
    await node.run(pod(container=container_spec(readinessProbe=COMMAND)), 25)
    labels = "pod", "container", "probe_type", "result"
    assert values(api.stats.probes, "prober_probe_total", *labels) == {
        "web app Readiness successful": len(node.wire.requests("ExecSync"))
    }
    await node.delete()
    assert not values(api.stats.probes, "prober_probe_total")


def test_the_work_on_a_pod_counts_as_its_creation_until_it_runs():
    registry = CollectorRegistry()
    metrics = PodMetrics(pod(), WorkerMetrics(registry, iter([1, 2, 5, 7, 10, 11]).__next__))
    metrics.reported("Pending")
    for _ in range(2):
        end_sync = metrics.begin_sync()
        end_sync()
        metrics.reported("Running")
    syncs = values(registry, "kubelet_pod_worker_duration_seconds_sum", "operation_type")
    assert syncs == {"create": 3, "sync": 1}
    assert values(registry, "kubelet_pod_start_duration_seconds_sum") == {"": 6}


def test_the_interval_of_relists_is_from_start_to_start():
    registry = CollectorRegistry()
    metrics = RuntimeMetrics(registry, iter([1, 2, 11, 13]).__next__)
    for _ in range(2):
        with metrics.relisting():
            pass
    assert values(registry, "kubelet_pleg_relist_duration_seconds_sum") == {"": 3}
    assert values(registry, "kubelet_pleg_relist_interval_seconds_sum") == {"": 10}
