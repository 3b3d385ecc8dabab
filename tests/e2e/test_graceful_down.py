"""`podling down` stops pods as a deletion does."""

import json
import os
import signal

import pytest

from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

DATABASE = """
trap 'sleep $(cat /o/delay); echo flushed >>/o/log; exit' TERM
echo started >>/o/log
while :; do sleep .1; done
"""


@pytest.fixture
def database(podling: Shell, tmp_path):
    """A cluster with a pod that is slow to stop; returns the directory in which it logs."""
    out = tmp_path / "out"
    out.mkdir()
    (out / "delay").write_text("0")
    container = {
        "name": "c",
        "image": "busybox",
        "command": ["sh", "-c", DATABASE],
        "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "echo hook >>/o/log"]}}},
        "volumeMounts": [{"name": "o", "mountPath": "/o"}],
    }
    spec = {
        "terminationGracePeriodSeconds": 60,
        "containers": [container],
        "volumes": [{"name": "o", "hostPath": {"path": str(out)}}],
    }
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec}
    (tmp_path / "pod.json").write_text(json.dumps(manifest))
    podling("up", "--replicas", "1", "--nodes", "1")
    podling("kubectl", "apply", "-f", str(tmp_path / "pod.json"))
    wait_until_started(out)
    return out


def lines(out):
    return (out / "log").read_text().split() if (out / "log").exists() else []


def wait_until_started(out):
    eventually(lambda: lines(out)[-1:] == ["started"], 60, lambda: "the pod to start")


@pytest.mark.ci_root
def test_a_pod_gets_its_hook_and_its_grace_period_unless_that_is_cut_short(podling, database):
    (database / "delay").write_text("7")
    assert "waiting for default/db to stop" in podling("down")
    assert lines(database) == ["started", "hook", "flushed"]
    podling("up")
    wait_until_started(database)
    events = podling("kubectl", "get", "events", "--field-selector=involvedObject.name=db")
    assert "Failed" not in events
    assert "BackOff" not in events
    podling("down", "--grace-period", "0")
    assert lines(database)[3:] == ["started"]


@pytest.mark.release
@pytest.mark.parametrize("fault", ["paused", "dead"])
def test_that_needs_neither_a_running_agent_nor_an_api_server(podling, database, fault):
    if fault == "paused":
        podling("chaos", "pause", "node-1")
    else:
        agent = podling.status()["nodes"][0]["pid"]
        podling("chaos", "kill", "replica-1")
        os.kill(agent, signal.SIGKILL)
        eventually(lambda: agent not in podling.processes(), 60, lambda: "the agent to end")
    assert "warning" not in podling("down")
    assert lines(database) == ["started", "hook", "flushed"]


@pytest.mark.release
def test_the_pods_of_an_agent_without_the_socket_still_get_sigterm(podling, database):
    (podling.root / "run" / "node-1-halt.sock").unlink()
    assert "cannot stop the pods of node-1 gracefully" in podling("down")
    assert lines(database) == ["started", "flushed"]
