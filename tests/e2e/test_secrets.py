"""Encryption at rest, the audit log and anonymous access in a whole cluster."""

import json
import shutil
import ssl
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from tests.e2e.encryption import STORED, VALUE, running
from tests.e2e.shell import PODLING
from tests.e2e.waiting import fetch
from tests.ports import HOST, free_ports
from tests.waiting import eventually

pytestmark = pytest.mark.e2e
PLUGIN = Path(__file__).resolve().parents[2] / "examples" / "vault-kms" / "vault_plugin.py"
SMALL = ("--replicas=1", "--nodes=0")


def create(podling, name):
    podling("kubectl", "create", "secret", "generic", name, f"--from-literal=password={VALUE}")


def values(podling):
    listed = json.loads(podling("kubectl", "get", "secrets", "-o", "json"))["items"]
    return {each["metadata"]["name"]: each["data"]["password"].encode() for each in listed}


def files_with(podling, text):
    files = (path for path in podling.root.rglob("*") if path.is_file())
    return [path.name for path in files if text in path.read_bytes()]


@pytest.mark.ci
def test_a_new_cluster_keeps_secrets_off_its_disk_and_logs_who_read_them(podling):
    layout = Layout(podling.root)
    podling("up", *SMALL, "--anonymous-auth=false")
    create(podling, "s")
    key = podling("encryption", "rotate").partition("(")[2].partition(")")[0]

    assert values(podling) == {"s": STORED}
    assert files_with(podling, f"k8s:enc:aesgcm:v1:{key}:".encode())
    assert files_with(podling, STORED) == []
    events = map(json.loads, layout.audit_log("replica-1").read_text().splitlines())
    by_kubectl = [each for each in events if "kubectl" in each.get("userAgent", "")]
    assert [(each["verb"], each["objectRef"]["resource"]) for each in by_kubectl] == [
        ("create", "secrets"),
        ("list", "secrets"),
    ]
    url = f"{cluster_file.load(layout.cluster_file).api_url}/version"
    with pytest.raises(urllib.error.HTTPError, match="401") as refusal:
        urllib.request.urlopen(
            url, context=ssl.create_default_context(cafile=layout.certificate("ca"))
        )
    refusal.value.close()


@pytest.mark.release
def test_a_rotation_that_is_killed_at_any_step_loses_nothing(podling):
    podling("up", "--nodes=0", "--encrypt-secrets=false")
    create(podling, "plain")
    assert files_with(podling, STORED)
    assert "does not encrypt" in podling("encryption", "status")
    command = PODLING, "--dir", podling.root, "encryption", "rotate"
    for lines in range(1, 5):
        with running(*command, stderr=subprocess.PIPE) as rotation:
            assert all(rotation.stderr.readline() for _ in range(lines))
        create(podling, f"after-{lines}")
    podling("chaos", "kill", "leader")

    assert "all 5 Secrets are encrypted" in podling("encryption", "rotate", "--provider=secretbox")
    podling("encryption", "rotate")  # That removes every key of the killed rotations.
    assert podling("encryption", "status").count("(key-") == 2
    podling("down")
    podling("up")
    assert list(values(podling).values()) == [STORED] * 5


@pytest.mark.release
def test_a_rotation_stops_if_admission_denies_a_rewrite_as_not_found(podling, tmp_path):
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "any"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"]}
    webhook = {
        "name": "any.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "failurePolicy": "Ignore",
        "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
        "namespaceSelector": {"matchLabels": {"a": "b"}},
        "rules": [rule | {"resources": ["secrets"]}],
    }
    manifest = head | {"kind": "ValidatingWebhookConfiguration", "webhooks": [webhook]}
    (tmp_path / "webhook").write_text(json.dumps(manifest))
    (tmp_path / "bare").write_text(json.dumps({"metadata": {"name": "left"}}))
    podling("up", *SMALL, "--controllers=")
    podling("kubectl", "create", "namespace", "left")
    podling("kubectl", "create", "secret", "generic", "s", "--namespace=left")
    podling("kubectl", "delete", "namespace", "left", "--wait=false")
    podling("kubectl", "replace", "--raw=/api/v1/namespaces/left/finalize", f"-f={tmp_path}/bare")
    podling("kubectl", "create", f"-f={tmp_path}/webhook")

    for _ in range(2):
        assert 'namespaces "left" not found' in podling("encryption", "rotate", fails=True)
    podling("kubectl", "get", "secret", "s", "--namespace=left")


@pytest.mark.ci_root
def test_a_cluster_without_its_key_runs_on_and_recovers(podling, tmp_path):
    keys = Layout(podling.root).encryption
    podling("up", "--replicas=1", "--nodes=1")
    create(podling, "s")
    podling("down")
    keys.rename(tmp_path / "keys")

    podling("up")
    assert "failed to read 1 secrets" in podling("kubectl", "get", "secrets", fails=True)
    for words in (
        "encryption rotate",
        f"backup {tmp_path}",
        "kubectl create secret generic t",
        "status --check",
    ):
        assert "encryption.yaml is missing" in podling(*words.split(), fails=True)
    podling("kubectl", "create", "deployment", "a", "--image=python", "--", "sleep", "600")
    podling("kubectl", "rollout", "status", "deployment/a", "--timeout=90s")

    assert not keys.exists()
    (tmp_path / "keys").rename(keys)
    podling("kubectl", "get", "secret", "s")
    get = PODLING, "--dir", podling.root, "kubectl", "get", "secrets"
    eventually(lambda: not subprocess.run(get, capture_output=True).returncode, 60, str)


@pytest.mark.release
def test_an_encrypted_backup_needs_its_passphrase(podling, tmp_path):
    right, wrong, saved = tmp_path / "right", tmp_path / "wrong", tmp_path / "saved"
    right.write_text("open sesame\n")
    wrong.write_text("open barley\n")
    podling("up", *SMALL)
    create(podling, "s")
    before = podling("encryption", "status")
    podling("backup", str(saved), f"--passphrase-file={right}")
    podling("down", "--purge")

    restore = "up", f"--restore={saved}"
    assert "add --passphrase-file" in podling(*restore, fails=True)
    assert "passphrase is wrong" in podling(*restore, f"--passphrase-file={wrong}", fails=True)
    podling(*restore, f"--passphrase-file={right}", "--new-keys")
    assert values(podling) == {"s": STORED}
    assert not podling("encryption", "status").startswith(before.strip())


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("vault"), reason="no vault in PATH")
def test_the_key_can_be_kept_in_vault(podling, tmp_path_factory):
    folder, (port,) = tmp_path_factory.mktemp("v"), free_ports(1)
    address, socket = f"http://{HOST}:{port}", folder / "kms.sock"
    environment = {"VAULT_ADDR": address, "VAULT_TOKEN": "root", "HOME": str(folder)}
    rotate = "encryption", "rotate", f"--kms-endpoint=unix://{socket}"

    def vault(*words):
        subprocess.run([shutil.which("vault"), *words], env=environment, check=True)

    podling("up", *SMALL)
    create(podling, "before")
    assert "does not work" in podling(*rotate, fails=True)
    server = "server", "-dev", "-dev-root-token-id=root", f"-dev-listen-address={HOST}:{port}"
    with running(shutil.which("vault"), *server, env=environment, stdout=subprocess.DEVNULL):
        eventually(lambda: '"sealed":false' in fetch(f"{address}/v1/sys/health"), 90, str)
        vault("secrets", "enable", "transit")
        vault("write", "-f", "transit/keys/podling")
        with running(sys.executable, PLUGIN, socket, "podling", env=environment):
            eventually(socket.exists, 60, lambda: "the plugin")
            assert "encrypted with kms" in podling(*rotate)
            vault("write", "-f", "transit/keys/podling/rotate")
            assert "encrypted with kms" in podling("encryption", "rotate")
            vault("write", "transit/keys/podling/config", "min_decryption_version=2")
            create(podling, "after")
            podling("down")
            podling("up")

            assert values(podling) == {"before": STORED, "after": STORED}
            assert "secret:" not in Layout(podling.root).encryption.read_text()
