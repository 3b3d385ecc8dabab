"""A cluster moves to a real etcd and back, by backups."""

import subprocess
from pathlib import Path
from typing import Any

import pytest

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from tests.e2e.shell import PODLING, Shell
from tests.etcd_process import etcd_process, needs_etcd

pytestmark = [pytest.mark.e2e, needs_etcd]
SECRETS = "/api/v1/namespaces/default/secrets"


def request(podling: Shell, method: str, path: str, body: object = None) -> Any:
    return AdminClient.of(Layout(podling.root)).request(method, SECRETS + path, body)


def save_and_purge(podling: Shell, saved: Path, name: str) -> Any:
    """Return a Secret that is in the backup."""
    body = {"metadata": {"name": name}, "stringData": {"password": "swordfish"}}
    secret = request(podling, "POST", "", body)
    podling("backup", str(saved))
    podling("down", "--purge")
    return secret


def check_kept(podling: Shell, secret: Any) -> None:
    found = request(podling, "GET", f"/{secret['metadata']['name']}")
    assert (found["data"], found["metadata"]["uid"]) == (secret["data"], secret["metadata"]["uid"])
    seen = secret["metadata"]["resourceVersion"]
    assert int(found["metadata"]["resourceVersion"]) >= int(seen)
    event = request(podling, "GET", f"?watch=1&timeoutSeconds=30&resourceVersion={seen}")
    assert event["object"]["code"] == 410


@pytest.mark.ci_root
def test_a_cluster_moves_to_etcd_and_back(podling: Shell, tmp_path: Path) -> None:
    saved = tmp_path / "saved"
    podling("up", "--replicas=1", "--nodes=0")
    first = save_and_purge(podling, saved, "first")
    with etcd_process(tmp_path) as etcd:
        move = "up", f"--restore={saved}", f"--etcd-servers=http://{etcd}"
        podling(*move)
        check_kept(podling, first)
        second = save_and_purge(podling, saved, "second")
        assert "already hold a cluster" in podling(*move, fails=True)
        get = ["etcdctl", "--endpoints", etcd, "get", "--prefix", "/registry/secrets/default/"]
        assert subprocess.check_output(get).count(b"k8s:enc:aesgcm:") == 2

    podling("up", f"--restore={saved}")

    check_kept(podling, first)
    check_kept(podling, second)


@pytest.mark.release
def test_a_killed_move_is_repeated(podling: Shell, tmp_path: Path) -> None:
    saved = tmp_path / "saved"
    podling("up", "--replicas=1", "--nodes=0")
    secret = save_and_purge(podling, saved, "first")
    with etcd_process(tmp_path) as etcd:
        move = "up", f"--restore={saved}", f"--etcd-servers=http://{etcd}", "--new-keys"
        for step in (b"raising etcd's revision", b"starting"):
            command = [str(PODLING), f"--dir={podling.root}", *move]
            with subprocess.Popen(command, stderr=subprocess.PIPE) as process:
                assert process.stderr and any(step in line for line in process.stderr)
                process.kill()

        podling(*move)

        check_kept(podling, secret)
        podling("down")
        podling("backup", str(saved))
