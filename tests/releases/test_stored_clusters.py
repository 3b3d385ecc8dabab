"""A cluster directory or backup that a release wrote opens, whole, with today's code."""

import json
import subprocess
from functools import partial

import pytest

from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.node.substitute_log import SubstituteLog
from tests.e2e.conftest import podling
from tests.releases import RELEASES, record
from tests.waiting import eventually

__all__ = ["podling"]
pytestmark = pytest.mark.e2e
BACKUPS = [name for name, path in RELEASES.items() if (path / "backup.tar.gz").exists()]
FIRST = "3fcbfcc7"
WITHOUT_INGRESS = {FIRST, "57fb068f"}


def objects(podling):
    listed = json.loads(podling("kubectl", "get", record.KINDS, "-n", "kept", "-o", "json"))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in listed["items"]}


def assert_whole(podling, release):
    found = objects(podling)
    uids = json.loads((RELEASES[release] / "uids.json").read_text())
    assert {name: each["metadata"]["uid"] for name, each in found.items()} == uids
    assert found["ConfigMap/settings"]["data"] == {"greeting": "grüß dich"}
    assert found["Secret/binary"]["data"] == {"key": "AP8AgP4="}
    assert found["Service/keeper"]["spec"]["clusterIP"].startswith(record.NETWORK)
    deployment = found["Deployment/keeper"]["metadata"]
    assert deployment["generation"] == 1
    assert deployment["annotations"]["deployment.kubernetes.io/revision"] == "1"
    (finished,) = found["Pod/finished"]["status"]["containerStatuses"]
    assert (finished["state"]["terminated"]["exitCode"], finished["restartCount"]) == (0, 0)


@pytest.mark.release
@pytest.mark.parametrize("release", [FIRST, "f0f8334a"])
def test_a_stored_cluster_changes_its_size(podling, release):
    podling.root.mkdir(mode=0o700)
    archive = RELEASES[release] / "cluster.tar.gz"
    subprocess.run(["tar", "-xzf", archive, "--no-same-owner", "-C", podling.root], check=True)
    for count in 4, 1:
        podling("up", f"--replicas={count}", "--yes")
        assert len(podling.status()["replicas"]) == count
        assert_whole(podling, release)


@pytest.mark.timeout(600)
@pytest.mark.also_as_root(only=["3fcbfcc7", "f0f8334a"])
@pytest.mark.ci
@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_directory_opens(podling, release):
    podling.root.mkdir(mode=0o700)
    archive = RELEASES[release] / "cluster.tar.gz"
    subprocess.run(["tar", "-xzf", archive, "--no-same-owner", "-C", podling.root], check=True)

    podling("up")

    def restarted():
        running = [each for name, each in objects(podling).items() if name.startswith("Pod/")]
        running = [each["status"]["containerStatuses"][0] for each in running]
        return sum(each["ready"] and each["restartCount"] == 1 for each in running) == 2

    eventually(restarted, 90, lambda: podling("kubectl", "get", "pods,events", "-n", "kept"))
    logs = ("kubectl", "logs", "-n", "kept")
    eventually(lambda: podling(*logs, "scratch").count("started") == 2, 60, lambda: "the emptyDir")
    assert podling(*logs, "finished") == "result\n"
    podling("kubectl", "label", record.KINDS, "-n", "kept", "--all", "written=again")
    assert_whole(podling, release)
    classes = partial(podling, "kubectl", "get", "ingressclasses")
    eventually(lambda: "podling.io/ingress" in classes(), 60, classes)
    assert ("(default)" in classes()) == (release not in WITHOUT_INGRESS)
    if release != FIRST:
        assert "example.com/loaded:1" in podling("image", "list")
    if (RELEASES[release] / "layers.tar.gz").exists():  # These formats began with that one.
        assert "writable project" in podling("image", "list")
        assert ("unknown:1", False) in SubstituteLog(Layout(podling.root).substitute_log).read()
        assert_the_port_stays_moved(podling)
    if (RELEASES[release] / "config.yaml").exists():
        assert_other_formats_are_in_force(podling, release)


def assert_the_port_stays_moved(podling):
    """The server that had the port ran only while the cluster was recorded."""
    (moved,) = (each for each in podling.status()["moved_ports"] if each["name"] == "kept/keeper")
    assert moved["port"] == 8080
    assert not moved["address"].endswith(":8080")


def assert_other_formats_are_in_force(podling, release):
    assert "encrypts Secrets with aesgcm" in podling("encryption", "status")
    assert "/manager" in podling("image", "list")
    assert "1h" in podling("clock", "show")
    assert "unlucky" in podling("chaos", "api", "list")
    assert "denied" in podling("network", "explain", "kept/scratch", "kept/keeper:8080", fails=True)
    podling("kubectl", "run", "refused", "--image=example.org/other")
    events = partial(podling, "kubectl", "get", "events")
    eventually(lambda: "image policy" in events(), 60, events)
    podling("kubectl", "delete", "configmap", "settings", "-n", "kept")
    podling("snapshot", "restore", "kept")
    assert objects(podling)["ConfigMap/settings"]["data"] == {"greeting": "grüß dich"}
    podling("up", "--config", str(RELEASES[release] / "config.yaml"))


@pytest.mark.ci_root
@pytest.mark.parametrize("path", sorted(record.HERE.glob("*/backup.tar.gz.enc")))
def test_a_backup_with_a_passphrase_is_restored(podling, path, tmp_path):
    (tmp_path / "passphrase").write_text(record.PASSPHRASE)
    podling("up", f"--restore={path}", f"--passphrase-file={tmp_path}/passphrase", "--nodes=0")
    assert_whole(podling, path.parent.name)


@pytest.mark.ci
@pytest.mark.parametrize("release", BACKUPS)
def test_a_backup_is_restored(podling, release):
    podling("up", f"--restore={RELEASES[release] / 'backup.tar.gz'}", "--nodes=0")
    assert_whole(podling, release)


@pytest.mark.ci
@pytest.mark.parametrize("path", sorted(record.HERE.glob("*/machines.json")))
def test_a_roster_of_machines_is_read(path):
    (machine,) = roster.load(Layout(path.parent)).machines
    assert (machine.name, machine.address, machine.has_replica) == ("vm1", "192.168.77.1", True)


@pytest.mark.release
def test_an_upgraded_cluster_can_encrypt_its_secrets(podling):
    podling.root.mkdir(mode=0o700)
    archive = RELEASES["57fb068f"] / "cluster.tar.gz"
    subprocess.run(["tar", "-xzf", archive, "--no-same-owner", "-C", podling.root], check=True)
    podling("up")
    assert "does not encrypt" in podling("encryption", "status")
    for _ in range(2):  # After the second rotation, plain text is no longer read.
        podling("encryption", "rotate")
    assert_whole(podling, "57fb068f")


@pytest.mark.release
def test_an_encrypted_backup_of_format_2_is_restored(podling, tmp_path):
    (tmp_path / "passphrase").write_text("fixture")
    backup = record.HERE / "formats" / "backup-2.tar.gz.enc"
    podling("up", f"--restore={backup}", f"--passphrase-file={tmp_path}/passphrase", "--nodes=0")
    assert "encrypts Secrets with aesgcm" in podling("encryption", "status")
    assert_whole(podling, "57fb068f")


@pytest.mark.ci
@pytest.mark.parametrize("number", [3, 4])
def test_a_backup_with_data_brings_back_a_volume_and_an_image(podling, tmp_path, number):
    (tmp_path / "passphrase").write_text("fixture")
    backup = record.HERE / "formats" / f"backup-{number}.tar.gz.enc"
    podling("up", f"--restore={backup}", f"--passphrase-file={tmp_path}/passphrase", "--relocate")
    (note,) = podling.root.glob("data/volumes/*/node-1/pvc-*/note")
    assert note.read_text() == "kept\n"
    assert "packed.podling.internal/shop" in podling("image", "list")
