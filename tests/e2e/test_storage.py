"""What a StatefulSet wrote is there again, wherever and whenever its pod comes back."""

import json

import pytest

from podling.tools.harness.cluster import KubectlError, TestCluster
from tests.waiting import eventually

pytestmark = [
    pytest.mark.also_as_root,
    pytest.mark.ci,
    pytest.mark.e2e,
    pytest.mark.podling(fresh=True, replicas=1, nodes=2),
]

WRITE = "hostname >> /data/starts; wc -l < /data/starts; exec sleep 1000000"
"""Prints how often the pod was started on this volume."""


def stateful_set(name: str, storage_class: str | None) -> str:
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": storage_class,
    }
    container = {
        "name": "main",
        "image": "busybox",
        "command": ["sh", "-c", WRITE],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    labels = {"app": name}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 1},
    }
    spec = {
        "serviceName": name,
        "selector": {"matchLabels": labels},
        "template": template,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    whole = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": spec,
    }
    return json.dumps(whole)


def starts(cluster: TestCluster, name: str, count: int) -> None:
    """Wait until the pod has found what it wrote in its `count` - 1 earlier lives."""

    def lines() -> list[str]:
        try:
            return cluster.kubectl("logs", f"{name}-0").split()
        except KubectlError as error:
            return [str(error)]  # no such pod, or not running yet

    eventually(lambda: str(count) in lines(), 90, lambda: f"start {count} of {name}: {lines()}")


def node_of(cluster: TestCluster, pod: str) -> str:
    return cluster.kubectl("get", "pod", pod, "-o", "jsonpath={.spec.nodeName}")


def test_a_stateful_set_keeps_its_data(podling_cluster: TestCluster) -> None:
    """When its pod is made again or the cluster restarts; with a shared volume on any node."""
    for name, storage_class in (("own", None), ("shared", "podling-shared")):
        podling_cluster.kubectl("apply", "-f", "-", stdin=stateful_set(name, storage_class))
    for name in ("own", "shared"):
        starts(podling_cluster, name, 1)
    podling_cluster.kubectl("delete", "pod", "own-0")
    starts(podling_cluster, "own", 2)

    before = node_of(podling_cluster, "shared-0")
    podling_cluster.kubectl("cordon", before)
    podling_cluster.kubectl("delete", "pod", "shared-0")
    starts(podling_cluster, "shared", 2)
    assert node_of(podling_cluster, "shared-0") != before

    podling_cluster.launcher.down(purge=False)
    podling_cluster.up()
    for name in ("own", "shared"):
        starts(podling_cluster, name, 3)
