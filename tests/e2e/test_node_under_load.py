"""A node keeps up its heartbeats while it has more work than the machine has CPU time."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.release, pytest.mark.timeout(900)]

PODS = 100
READY_SINCE = 'jsonpath={.status.conditions[?(@.type=="Ready")].lastTransitionTime}'


@contextlib.contextmanager
def busy_cores() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            loop = stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"]))
            stack.callback(loop.kill)
        yield


def gated_pod(number: int) -> dict[str, object]:
    """Return a pod that waits for the ConfigMap `go`."""
    container = {"name": "main", "image": "busybox", "command": ["sleep", "3600"]}
    spec = {
        "containers": [{**container, "volumeMounts": [{"name": "go", "mountPath": "/go"}]}],
        "volumes": [{"name": "go", "configMap": {"name": "go"}}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"p{number}"}, "spec": spec}


def test_a_node_that_starts_a_hundred_pods_at_once_stays_ready(podling: Shell, tmp_path: Path):
    pods = {"apiVersion": "v1", "kind": "List", "items": [*map(gated_pod, range(PODS))]}
    (tmp_path / "pods.json").write_text(json.dumps(pods))
    podling("up", "--nodes", "1")
    since = podling("kubectl", "get", "node/node-1", "-o", READY_SINCE)
    podling("kubectl", "create", "--validate=false", "-f", str(tmp_path / "pods.json"))

    def all_run() -> bool:
        return podling("kubectl", "get", "pods").count(" Running ") == PODS

    with busy_cores():
        podling("kubectl", "create", "configmap", "go")
        eventually(all_run, 600, lambda: podling("kubectl", "get", "pods"))
    assert podling("kubectl", "get", "node/node-1", "-o", READY_SINCE) == since != ""
