"""What a newcomer sees: no warnings, the machine's limits once, doctor, logs and progress."""

import asyncio
import contextlib
import json
import os
import pty
import subprocess
import sys

import pytest
import yaml

from podling.cluster.clients import kubectl_program
from tests.e2e.shell import PODLING
from tests.node.images import made_images
from tests.node.images.registry import serving

pytestmark = [pytest.mark.e2e]


def on_a_terminal(shell, *arguments):
    """Run a command with a terminal as its standard error, and return what it wrote there."""
    ours, theirs = pty.openpty()
    command = [PODLING, "--dir", shell.root, *arguments]
    written = b""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=theirs) as process:
        os.close(theirs)
        with contextlib.suppress(OSError):  # Linux reports the end of a terminal as an error.
            while block := os.read(ours, 4096):
                written += block
    os.close(ours)
    assert process.returncode == 0, written
    return written.decode()


@pytest.mark.ci
def test_from_a_config_file_to_a_purge(podling, tmp_path, monkeypatch):
    own = tmp_path / "own-kubeconfig"
    monkeypatch.setenv("KUBECONFIG", str(own))
    (tmp_path / "small.yaml").write_text("replicas: 1\nnodes: 1\n")
    said = podling("up", "--config", str(tmp_path / "small.yaml"))
    status = podling.status()
    assert (len(status["replicas"]), len(status["nodes"])) == (1, 1)
    assert all(said.count(limit) == 1 for limit in status["limits"])

    assert "added the context podling-c" in podling("kubeconfig", "--merge")
    kubectl = [kubectl_program.find(), f"--cache-dir={tmp_path / 'cache'}"]
    podling("image", "map", "web", "--", sys.executable, "-c", "import signal; signal.pause()")
    subprocess.run([*kubectl, "create", "deployment", "web", "--image=web"], check=True)
    subprocess.run([*kubectl, "create", "service", "clusterip", "web", "--tcp=80"], check=True)
    subprocess.run([*kubectl, "rollout", "status", "deployment/web", "--timeout=90s"], check=True)

    assert "node node-1 is ready" in podling("logs", "kubelet")
    assert "writing backup.tar.gz" in on_a_terminal(podling, "backup", tmp_path / "backup.tar.gz")
    assert "writing" not in podling("backup", str(tmp_path / "backup.tar.gz"))
    warnings = podling("kubectl", "get", "events", "-A", "--field-selector=type=Warning")
    assert "node/" not in warnings
    assert "service/" not in warnings

    assert "removed the context podling-c" in podling("down", "--purge")
    assert yaml.safe_load(own.read_text())["contexts"] == []


@pytest.mark.release
async def test_doctor_and_a_pull_need_no_cluster(podling):
    async with serving() as registry:
        name = registry.push("shop:1", made_images.image([made_images.layer({"a": b"a"})]))
        found = json.loads(await podling.beside("doctor", "--image", name, "-o", "json"))["checks"]
        assert not podling.root.exists()
        loop = asyncio.get_running_loop()
        shown = await loop.run_in_executor(None, on_a_terminal, podling, "image", "pull", name)
    checks = {each["check"]: each for each in found}
    assert {"isolation", "cgroups", "low ports", "network", "kubectl"} < checks.keys()
    assert checks["registry"]["summary"] == f"{registry.address} responds"
    assert all(each["ok"] or each["remedy"] for each in found)
    assert f"resolving {name}" in shown
    assert shown.endswith("\r\x1b[K")
    assert f"cannot reach {registry.address}" in await podling.beside("doctor", "--image", name)
