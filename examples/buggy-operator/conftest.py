"""Runs each test against both variants of the operator, on a cluster of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent


class Operator:
    """The operator's process, which runs as its ServiceAccount."""

    user = "system:serviceaccount:default:site-operator"

    def __init__(self, variant, kubeconfig):
        self._command = [sys.executable, str(HERE / f"{variant}.py")]
        self._environment = os.environ | {"KUBECONFIG": str(kubeconfig)}

    def start(self):
        self._process = subprocess.Popen(self._command, env=self._environment)

    def kill(self):
        self._process.kill()
        self._process.wait()


@pytest.fixture(scope="session")
def podling_prepare():
    return lambda cluster: cluster.apply(HERE / "manifests.yaml")


@pytest.fixture(params=["buggy", "fixed"])
def operator(request, podling_api):
    running = Operator(request.param, podling_api.kubeconfig_for("site-operator"))
    running.start()
    yield running
    running.kill()


@pytest.fixture
def create_site(podling_api):
    """A function that creates a Site and, unless told otherwise, returns it once it is set up."""

    def create(name, *, wait=True):
        head = {"apiVersion": "example.podling.dev/v1", "kind": "Site", "metadata": {"name": name}}
        podling_api.apply({**head, "spec": {"host": f"{name}.example.com"}})
        return podling_api.wait_for(f"site/{name}", lambda site: "status" in site or not wait)

    return create
