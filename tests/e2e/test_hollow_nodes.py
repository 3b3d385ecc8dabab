"""Hollow nodes beside a real one."""

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.launcher.status import observe
from podling.tools.harness.cluster import TestCluster

pytestmark = [pytest.mark.ci, pytest.mark.e2e]

DAEMONS = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: agent, image: busybox, command: [sleep, "1000"]}]
"""


@pytest.mark.podling(fresh=True, replicas=1, nodes=1, hollow_nodes=70)
def test_hollow_nodes_run_pods_beside_a_real_node_and_change_in_number(
    podling_cluster: TestCluster,
) -> None:
    def wait_for_daemons(count: int) -> None:
        ready = f"--for=jsonpath={{.status.numberReady}}={count}"
        podling_cluster.kubectl("wait", "daemonset/agent", ready, "--timeout=80s")

    podling_cluster.kubectl("apply", "-f", "-", stdin=DAEMONS)
    wait_for_daemons(71)

    podling_cluster.chaos.kill("hollow-nodes")
    podling_cluster.up(ClusterSpec(hollow_nodes=2))
    wait_for_daemons(3)
    nodes = podling_cluster.kubectl("get", "nodes", "-o", "name").split()
    assert nodes == ["node/hollow-1", "node/hollow-2", "node/node-1"]
    hollow = observe(podling_cluster.launcher.layout).hollow_nodes
    assert hollow is not None
    assert (hollow.count, hollow.pid) == (2, podling_cluster.launcher.pid("hollow-nodes"))
