"""Jobs of everyday that several versions of kubectl must be able to do."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from podling.tools.harness.cluster import ClusterNamespace
from tests.e2e.go_programs import go_program
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]

SHOP = """
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, labels: {app: shop}}
data: {colour: red}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, labels: {app: shop}}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: python, command: [sh, -c, "echo open; sleep 1000"]}]
"""
SERVICE = """---
apiVersion: v1
kind: Service
metadata: {name: shop, labels: {app: shop}}
spec: {selector: {app: shop}, ports: [{port: 80}]}
"""

Kubectl = Callable[..., subprocess.CompletedProcess[str]]


def installed() -> Path:
    """The one of the extra `kubectl`."""
    return Path(sys.executable).with_name("kubectl")


def found() -> Path:
    """The machine's own, of whatever version."""
    program = shutil.which("kubectl")
    if program is None:
        pytest.skip("no kubectl on PATH")
    return Path(program)


def built() -> Path:
    return go_program("kubectl-1.35")


@pytest.fixture(
    params=[installed, found, pytest.param(built, marks=pytest.mark.foreign("kubectl"))]
)
def kubectl(request: pytest.FixtureRequest, podling_namespace: ClusterNamespace) -> Kubectl:
    program = request.param()

    def run(*arguments: str, stdin: str = "", code: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [program, "--namespace", podling_namespace.name, *arguments],
            env=podling_namespace.cluster.kubectl_environment(),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=100,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done

    return run


def test_it_applies_compares_and_prunes(kubectl: Kubectl) -> None:
    prune = ("apply", "--prune", "--selector=app=shop", "-f", "-")
    kubectl(*prune, stdin=SHOP + SERVICE)
    again = kubectl(*prune, stdin=SHOP + SERVICE).stdout.splitlines()
    assert [line.split()[-1] for line in again] == ["unchanged"] * 3
    changed = SHOP.replace("red", "blue")
    assert "+  colour: blue" in kubectl("diff", "-f", "-", stdin=changed, code=1).stdout
    assert "service/shop pruned" in kubectl(*prune, stdin=changed).stdout
    assert kubectl("get", "service,configmap", "-l", "app=shop", "-o", "name").stdout.split() == [
        "configmap/settings"
    ]
    kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=SHOP)
    settings = json.loads(kubectl("get", "configmap", "settings", "-o", "json").stdout)
    assert settings["data"] == {"colour": "red"}


def test_it_follows_a_rollout_into_its_pods(kubectl: Kubectl) -> None:
    kubectl("apply", "-f", "-", stdin=SHOP)
    kubectl("rollout", "status", "deployment/shop", "--timeout=80s")
    eventually(lambda: kubectl("logs", "deployment/shop").stdout == "open\n", 60, lambda: "its log")
    assert kubectl("exec", "deployment/shop", "--", "echo", "hello").stdout == "hello\n"
    assert kubectl("exec", "deployment/shop", "--", "sh", "-c", "exit 3", code=3)
    kubectl("scale", "deployment/shop", "--replicas=2")
    kubectl("rollout", "restart", "deployment/shop")
    kubectl("rollout", "status", "deployment/shop", "--timeout=80s")
    described = kubectl("describe", "deployment", "shop").stdout
    assert "2 desired | 2 updated" in described
    kubectl("delete", "deployment", "shop", "--cascade=foreground", "--timeout=80s")


def test_it_explains_kinds_and_asks_what_is_allowed(kubectl: Kubectl) -> None:
    assert "strategy\t<DeploymentStrategy>" in kubectl("explain", "deployment.spec").stdout
    assert "deployments" in kubectl("api-resources", "--verbs=list", "-o", "name").stdout
    assert kubectl("auth", "can-i", "delete", "pods", "--as=bob", code=1).stdout == "no\n"
    assert kubectl("auth", "whoami", "-o", "name")
    assert kubectl("create", "token", "default").stdout.count(".") == 2
