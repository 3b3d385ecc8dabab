"""`podling up --controllers`, and the same in the pytest marker."""

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.tools.harness.cluster import TestCluster
from tests.e2e.shell import Shell

pytestmark = pytest.mark.e2e


@pytest.mark.release
def test_an_unknown_controller_is_refused_before_anything_is_made(podling: Shell) -> None:
    output = podling("up", "--controllers", "*,-jobs", fails=True)
    assert '"-jobs" is not in the list of known controllers: attachdetach, ' in output
    assert not podling.root.exists()


@pytest.mark.ci
@pytest.mark.podling(fresh=True, replicas=1, nodes=0, controllers="deployment")
def test_only_selected_controllers_run_until_the_selection_changes(
    podling_cluster: TestCluster,
) -> None:
    kubectl = podling_cluster.kubectl
    kubectl("create", "deployment", "web", "--image=web")
    kubectl("wait", "deployment/web", "--for=condition=Progressing", "--timeout=80s")
    kubectl("run", "without-account", "--image=web")
    assert kubectl("get", "pods,serviceaccounts", "-o", "name").split() == ["pod/without-account"]
    podling_cluster.up(ClusterSpec(controllers="*"))
    kubectl("wait", "deployment/web", "--for=jsonpath={.status.replicas}=1", "--timeout=80s")


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1, controllers="")
def test_a_network_policy_does_not_keep_pods_from_starting_without_controllers(podling_cluster):
    policy = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: closed}"
    podling_cluster.kubectl("apply", "-f", "-", stdin=policy + "\nspec: {podSelector: {}}")
    podling_cluster.kubectl("run", "web", "--image=python", "--command", "--", "sleep", "600")
    podling_cluster.kubectl("wait", "pod/web", "--for=condition=Ready", "--timeout=80s")
    granted = podling_cluster.kubectl("get", "clusterrolebindings", "-o", "name")
    assert "/podling:network-policy" in granted
