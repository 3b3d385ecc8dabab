"""A cluster among other people's, and in a directory that other containers see."""

import contextlib
import json
import os
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from podling.cluster.state import cluster_file
from tests import abilities
from tests.e2e.shell import PODLING, SMALL, Shell
from tests.e2e.waiting import fetch
from tests.waiting import eventually, wait_for

SERVE = (
    "[ -e /data/index.html ] || cat /proc/sys/kernel/random/uuid >/data/index.html; "
    "exec python3 -m http.server -d /data 8080"
)
WORKLOAD = f"""
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: data}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 8080}}]}}
---
apiVersion: v1
kind: Pod
metadata: {{name: web, labels: {{app: web}}}}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{{name: data, persistentVolumeClaim: {{claimName: data}}}}]
  containers:
  - name: web
    image: busybox
    command: [sh, -c, "{SERVE}"]
    volumeMounts: [{{name: data, mountPath: /data}}]
"""


def served(podling: Shell) -> tuple[str, str]:
    """Return the UID of the Service, and the page that it serves from the volume."""
    service = json.loads(podling("kubectl", "get", "service", "web", "-o", "json"))
    url = f"http://{service['spec']['clusterIP']}:8080"
    pages: list[str] = []
    eventually(lambda: pages.append(fetch(url)) or pages, 120, lambda: url)
    assert "-" in pages[0]
    return service["metadata"]["uid"], pages[0]


def take_addresses(podling: Shell) -> socket.socket:
    cluster = cluster_file.load(podling.root / "cluster.yaml")
    return socket.create_server((cluster.api_address, cluster.api_port))


@pytest.mark.skipif(not abilities.PRIVATE_MOUNTS, reason=abilities.PRIVATE_MOUNTS.reason)
@pytest.mark.parametrize(
    "way",
    [
        pytest.param("in place", marks=pytest.mark.ci),
        pytest.param("by backup", marks=pytest.mark.release),
    ],
)
def test_a_cluster_whose_addresses_are_taken_moves_with_its_objects_and_volumes(
    podling: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "merged"))
    (tmp_path / "workload.yaml").write_text(WORKLOAD)
    podling("up", *SMALL, "--network", "loopback")
    podling("kubectl", "apply", "-f", str(tmp_path / "workload.yaml"))
    podling("kubeconfig", "--merge")
    before, up = served(podling), ["up"]
    podling("down")
    with take_addresses(podling):
        if way == "by backup":
            up += ["--restore", str(tmp_path / "backup")]
            podling("backup", up[-1])
            podling("down", "--purge", "--keep-volumes")
        assert "--relocate" in podling(*up, fails=True)
        podling(*up, "--relocate")
        assert served(podling) == before
        url = cluster_file.load(podling.root / "cluster.yaml").api_url
        assert way == "by backup" or url in (tmp_path / "merged").read_text()
        assert url in podling("up", "--relocate"), "it stays where it runs"


@pytest.mark.release
def test_the_warm_server_keeps_no_file_of_the_cluster_open(
    podling: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A network file system could not remove the directory otherwise."""
    monkeypatch.setenv("LC_TEST", str(os.getpid()))  # No earlier warm server has this variable.
    podling("up", "--in-memory", "--nodes", "1")
    fork_server = json.loads((podling.root / "run/forkserver.lock").read_text())["pid"]

    def find() -> int | None:
        for pid in Path(f"/proc/{fork_server}/task/{fork_server}/children").read_text().split():
            with contextlib.suppress(OSError):
                if "warm fork server" in Path(f"/proc/{pid}/cmdline").read_text():
                    return int(pid)
        return None

    warm, opened = wait_for(find, 60, lambda: "the warm server"), []
    for descriptor in Path(f"/proc/{warm}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            opened.append(descriptor.readlink())
    os.kill(warm, signal.SIGTERM)
    assert opened
    assert not [path for path in opened if path.is_relative_to(podling.root)]


@pytest.mark.ci_root
@pytest.mark.skipif(not abilities.MACHINES, reason=abilities.MACHINES.reason)
def test_a_container_on_the_same_network_is_a_client_but_stops_nothing(podling: Shell) -> None:
    def in_container(line: str, *flags: str) -> str:
        unshare = ["unshare", "--pid", "--fork", "--mount-proc", *flags]
        command = [*unshare, PODLING, "--dir", podling.root, *line.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    podling("up", "--in-memory", "--nodes", "1")
    assert "in another container" in in_container("down --purge")
    assert "in another container" in in_container("kubectl get namespaces", "--net")
    assert "kube-system" in in_container("kubectl get namespaces")
    here, there = podling.status(), json.loads(in_container("status -o json", "--net"))
    assert here.keys() == there.keys()
    assert here["replicas"][0]["serves"]
