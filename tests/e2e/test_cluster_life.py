"""The life of a cluster, by the command line as a user has it."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher.forking import process_lock
from podling.node.runtime.shim import process_table
from tests.e2e.inner_pytest import inner_pytest
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.also_as_root, pytest.mark.e2e]

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "grpc_client.py"
LOG_LINE = re.compile(r"\S+Z (DEBUG|INFO|WARNING|ERROR) +\S+ podling[.\w]*: ")


@pytest.mark.ci
def test_a_cluster_goes_down_without_a_trace_and_comes_up_with_its_objects(podling: Shell) -> None:
    podling("up", "--replicas", "3", "--nodes", "1")
    podling("kubectl", "create", "configmap", "kept", "--from-literal=a=b")
    podling("kubectl", "run", "sleeper", "--image=busybox", "--command", "--", "sleep", "1000")
    podling("kubectl", "wait", "--for=condition=Ready", "pod/sleeper", "--timeout=60s")
    before = cluster_file.load(podling.root / "cluster.yaml")
    podling("down")
    podling.wait_until_gone()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((before.api_address, before.api_port), timeout=1)
    if shutil.which("ip"):
        assert str(podling.root) not in subprocess.check_output(["ip", "link"], text=True)
    podling("up")
    assert cluster_file.load(podling.root / "cluster.yaml") == before
    assert "kept" in podling("kubectl", "get", "configmaps")
    podling("kubectl", "wait", "--for=condition=Ready", "pod/sleeper", "--timeout=60s")


@pytest.mark.release
def test_up_again_starts_only_what_is_missing(podling: Shell) -> None:
    podling("up", "--nodes", "1")
    before = podling.status()
    podling("up")
    (node,), (same,) = before["nodes"], podling.status()["nodes"]
    assert (same["pid"], same["shim_pid"]) == (node["pid"], node["shim_pid"])
    podling("chaos", "kill", "replica-2")
    podling("chaos", "kill", "node-1")
    podling("up")
    after = podling.status()
    kept = [(r["name"], r["pid"]) for r in before["replicas"] if r["name"] != "replica-2"]
    assert set(kept) <= {(r["name"], r["pid"]) for r in after["replicas"]}
    assert all(r["pid"] for r in after["replicas"])
    eventually(
        lambda: podling.status()["nodes"][0]["ready"] == "True", 60, lambda: "the node's readiness"
    )


@pytest.mark.release
def test_up_again_tells_which_options_it_does_not_follow(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1")
    said = podling("up", "--timings", "upstream", "--nodes", "1")
    assert "--timings is for a new cluster; this one keeps its own: local" in said
    assert "--nodes is" not in said
    assert "for a new cluster" not in podling("up")


@pytest.mark.release
def test_the_fork_server_is_replaced_without_a_loss(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1")
    lock = json.loads((podling.root / "run" / "forkserver.lock").read_text())
    os.kill(lock["pid"], signal.SIGKILL)
    podling("kubectl", "get", "nodes")
    podling("up")
    podling("chaos", "restart", "replica-1")
    eventually(lambda: podling.status()["replicas"][0]["role"] == "leader", 60, lambda: "a leader")
    podling("kubectl", "get", "nodes")


@pytest.mark.release
def test_the_fork_server_and_all_replicas_are_replaced_while_a_shim_lives(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1")
    locks = [Layout(podling.root).lock(name) for name in ("node-1", "node-1-shim")]
    before = list(map(process_lock.holder, locks))
    for name in ("forkserver", "replica-1"):
        os.kill(
            json.loads((podling.root / "run" / f"{name}.lock").read_text())["pid"], signal.SIGKILL
        )
    podling("up")
    agent, shim = map(process_lock.holder, locks)
    assert shim in before
    assert agent not in before, "it needs sockets from the new fork server"


@pytest.mark.release
def test_only_podling_writes_into_the_logs(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1")
    logs = [path.read_text() for path in (podling.root / "logs").glob("*.log")]
    lines = [line for text in logs for line in text.splitlines()]
    assert lines
    assert [line for line in lines if not LOG_LINE.match(line)] == []


@pytest.mark.release
def test_clusters_run_side_by_side_and_the_second_is_forked_from_a_warm_server(
    podling: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LC_TEST", str(os.getpid()))  # No earlier warm server has this variable.
    other = Shell(tmp_path / "d")
    try:
        podling("up", "--replicas", "1", "--nodes", "1")
        assert len(podling.processes()) >= 5, "each has the cluster's directory in its title"
        other("up", "--replicas", "1", "--nodes", "1")
        other("kubectl", "create", "configmap", "mine")
        assert "mine" not in podling("kubectl", "get", "configmaps")
        lock = json.loads((other.root / "run" / "forkserver.lock").read_text())
        parent = process_table.stat(lock["pid"])
        assert parent is not None
        assert "warm fork server" in Path(f"/proc/{parent.parent}/cmdline").read_text()
        os.kill(parent.parent, signal.SIGTERM)
    finally:
        other("down", "--purge")


@pytest.mark.release
def test_a_program_sees_the_cluster_over_grpc(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "1")
    with subprocess.Popen(
        [sys.executable, EXAMPLE, podling.root], stdout=subprocess.PIPE, text=True
    ) as client:
        assert client.stdout is not None
        assert client.stdout.readline() == "leader: replica-1\n"
        podling("kubectl", "run", "seen", "--image=busybox", "--command", "--", "sleep", "9")
        assert client.stdout.readline() == "ADDED seen\n"
        client.kill()


@pytest.mark.release
def test_a_port_in_use_is_named(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "0")
    cluster = cluster_file.load(podling.root / "cluster.yaml")
    podling("down")
    with socket.create_server((cluster.api_address, cluster.api_port)):
        said = podling("up", fails=True)
    assert f"{cluster.api_address}:{cluster.api_port}" in said
    assert "in use" in said
    podling("up")


@pytest.mark.release
def test_a_damaged_cluster_file_is_refused(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "0")
    podling("down")
    file = podling.root / "cluster.yaml"
    good = file.read_text()
    file.write_text("version: 1\nnonsense")
    assert "cluster.yaml" in podling("up", fails=True)
    file.write_text(good)
    podling("up")


@pytest.mark.release
def test_a_fork_server_that_never_answers_is_ended_by_the_pytest_that_started_it(
    tmp_path: Path,
) -> None:
    silent = tmp_path / "silent"
    silent.write_text("#!/bin/sh\nexec sleep 1000\n")
    silent.chmod(0o700)
    code = (
        "import sys\n"
        "import podling.tools.harness.cluster\n"
        "podling.tools.harness.cluster.UP_SECONDS = 1\n"
        f"sys.executable = {str(silent)!r}\n"
        "def test_it(podling_cluster): pass\n"
        "def test_again(podling_cluster): pass\n"
    )
    with inner_pytest(tmp_path, code) as (inner, clusters):
        said, _ = inner.communicate(timeout=120)
    assert "timed out after 1 s waiting for the fork server" in said
    assert "for an earlier test" in said, "the second one did not wait again"
    assert not any(clusters.root.iterdir())


@pytest.mark.release
@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_a_cluster_that_is_being_started_ends_with_its_pytest(
    tmp_path: Path, sent: signal.Signals
) -> None:
    with inner_pytest(tmp_path, "def test_it(podling_cluster): pass\n") as (inner, clusters):

        def has_fork_server() -> bool:
            # The log exists once a warm server's child knows that it is wanted.
            logs = clusters.root.glob("*/logs/forkserver.log")
            return any(process_lock.holder(Layout(x.parents[1]).lock("forkserver")) for x in logs)

        eventually(has_fork_server, 120, lambda: "the fork server")
        inner.send_signal(sent)
        inner.communicate(timeout=120)
    clusters.wait_until_gone()
    eventually(lambda: not any(clusters.root.iterdir()), 60, lambda: "their folder to be empty")


@pytest.mark.release
def test_a_cluster_ends_with_the_pytest_that_made_it(tmp_path: Path) -> None:
    where = tmp_path / "where"
    code = (
        "import pathlib, time\n"
        "def test_it(podling_namespace):\n"
        "    podling_namespace.kubectl('run', 'p', '--image=busybox', '--command', '--',\n"
        "                              'sleep', '1000')\n"
        "    podling_namespace.kubectl('wait', '--for=condition=Ready', 'pod/p', '--timeout=80s')\n"
        f"    pathlib.Path({str(where)!r}).write_text(str(podling_namespace.kubeconfig))\n"
        "    time.sleep(1000)\n"
    )
    with inner_pytest(tmp_path, code) as (inner, _):
        eventually(lambda: bool(where.read_text()), 120, lambda: "the inner test")
        shell = Shell(Path(where.read_text()).parent)
        assert len(shell.processes()) >= 4, "fork server, replica, shim, node"
        inner.kill()
    shell.wait_until_gone()
    eventually(lambda: not shell.root.exists(), 60, lambda: f"{shell.root} to be removed")
