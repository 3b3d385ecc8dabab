"""Helm 4, which applies on the server, and Helm 3, which patches: the life of a release."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from podling.tools.harness.cluster import ClusterNamespace
from tests.e2e.go_programs import go_program

pytestmark = [pytest.mark.e2e, pytest.mark.foreign("helm")]

CHART = str(Path(__file__).with_name("chart"))
WAIT = ("--wait", "--timeout=100s")


@pytest.fixture(params=["helm-4", "helm-3"])
def helm(
    request: pytest.FixtureRequest, podling_namespace: ClusterNamespace, tmp_path: Path
) -> Callable[..., str]:
    """Runs it in the test's namespace; returns its output."""
    program = go_program(request.param)
    environment = podling_namespace.cluster.kubectl_environment() | {"HOME": str(tmp_path)}

    def run(*arguments: str) -> str:
        done = subprocess.run(
            [program, "--namespace", podling_namespace.name, *arguments],
            env=environment,
            capture_output=True,
            text=True,
            timeout=200,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    return run


def test_a_release_is_installed_upgraded_rolled_back_and_removed(
    helm: Callable[..., str], podling_namespace: ClusterNamespace
) -> None:
    kubectl, name = podling_namespace.kubectl, podling_namespace.name

    def replicas() -> str:
        """Those that run, and those that the custom resource says."""
        ready = kubectl("get", "deployment", "shop", "-o", "jsonpath={.status.readyReplicas}")
        return ready + kubectl("get", "order", "shop", "-o", "jsonpath={.spec.amount}")

    helm("install", "shop", CHART, *WAIT)
    assert replicas() == "11"
    assert kubectl("logs", "shop-pre-install") == "pre-install\n"
    uid = kubectl("get", "namespace", name, "-o", "jsonpath={.metadata.uid}")
    assert kubectl("get", "configmap", "shop-found", "-o", "jsonpath={.data.namespace}") == uid
    helm("upgrade", "shop", CHART, "--set=replicas=2", *WAIT)
    assert replicas() == "22"
    assert kubectl("logs", "shop-post-upgrade") == "post-upgrade\n"
    helm("test", "shop")
    helm("rollback", "shop", "1", *WAIT)
    assert replicas() == "11"
    history = json.loads(helm("history", "shop", "-o", "json"))
    assert [revision["status"] for revision in history] == ["superseded", "superseded", "deployed"]
    helm("uninstall", "shop", *WAIT)
    assert kubectl("get", "deployment,service,order", "--ignore-not-found") == ""
