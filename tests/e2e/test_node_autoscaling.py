"""Real node processes that come and go with the pods."""

import json

import pytest

from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]


def test_another_node_is_started_for_a_pod_and_stopped_after_it(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1", "--max-nodes", "2")

    def nodes() -> list[str]:
        return podling("kubectl", "get", "nodes", "-o", "name").split()

    found = json.loads(podling("kubectl", "get", "nodes", "-o", "json"))["items"][0]
    cpu = found["status"]["allocatable"]["cpu"]
    for name in ("first", "second"):
        wanted = {"spec": {"containers": [{"name": name, "resources": {"requests": {"cpu": cpu}}}]}}
        podling(
            "kubectl", "run", name, "--image=busybox", f"--overrides={json.dumps(wanted)}",
            "--override-type=strategic", "--command", "--", "sleep", "1000",
        )  # fmt: skip
    podling("kubectl", "wait", "--for=condition=Ready", "pod/first", "pod/second", "--timeout=90s")
    assert nodes() == ["node/node-1", "node/node-2"]
    podling("kubectl", "delete", "pod", "first", "second", "--grace-period=1")
    eventually(lambda: nodes() == ["node/node-1"], 120, lambda: "node-2 to go")
    assert [node["name"] for node in podling.status()["nodes"]] == ["node-1"]
