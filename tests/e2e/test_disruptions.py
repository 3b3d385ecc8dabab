"""Workloads while their nodes are drained, or the replica with their controllers is killed."""

import json

import pytest

from podling.tools.harness.cluster import KubectlError, TestCluster
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]


def pod_fields(cluster: TestCluster, path: str) -> list[str]:
    return cluster.kubectl("get", "pods", f"-o=jsonpath={{.items[*].{path}}}").split()


@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
def test_a_node_is_drained_only_within_the_budget(podling_cluster: TestCluster) -> None:
    kubectl = podling_cluster.kubectl
    kubectl("cordon", "node-2")
    kubectl("create", "deployment", "web", "--image=python", "--replicas=2", "--", "sleep", "999")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s")
    kubectl("uncordon", "node-2")
    kubectl("create", "pdb", "web", "--selector=app=web", "--min-available=2")
    kubectl("wait", "pdb/web", "--for=jsonpath={.status.currentHealthy}=2")
    with pytest.raises(KubectlError, match="would violate the pod's disruption budget"):
        kubectl("drain", "node-1", "--timeout=5s")
    kubectl("patch", "pdb", "web", "-p", json.dumps({"spec": {"minAvailable": 1}}))
    kubectl("drain", "node-1", "--grace-period=1")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s")
    assert pod_fields(podling_cluster, "spec.nodeName") == ["node-2"] * 2


@pytest.mark.podling(fresh=True, replicas=3, nodes=0)
def test_a_quota_is_exact_when_the_replica_that_fills_it_is_killed(
    podling_cluster: TestCluster,
) -> None:
    kubectl = podling_cluster.kubectl
    kubectl("create", "quota", "limit", "--hard=pods=200")
    lease = ("lease/kube-controller-manager", "-n", "kube-system")
    leader = kubectl("get", *lease, "-o=jsonpath={.spec.holderIdentity}")
    kubectl("create", "deployment", "web", "--image=python", "--replicas=300")
    eventually(lambda: bool(pod_fields(podling_cluster, "kind")), 60, lambda: "the first pods")
    podling_cluster.chaos.restart(leader)
    kubectl("wait", "deployment/web", "--for=jsonpath={.status.replicas}=200", "--timeout=80s")
    assert len(pod_fields(podling_cluster, "kind")) == 200
    assert kubectl("get", "quota/limit", "-o=jsonpath={.status.used.pods}") == "200"
