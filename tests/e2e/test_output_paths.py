"""Commands leave the devices, pipes, mounts and links that they write to as they are."""

import gzip
import subprocess

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.operate.backups import passphrases
from tests.e2e.shell import PODLING, Shell
from tests.special_files import every_kind, special

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]


@pytest.fixture(scope="module")
def podling(tmp_path_factory):
    shell = Shell(tmp_path_factory.mktemp("c"))
    shell("up", "--replicas=1", "--nodes=0")
    yield shell
    shell("down", "--purge")


@every_kind
def test_a_backup(podling, tmp_path, kind):
    with special(kind, tmp_path, gzip.compress(b"")[:3], beginning=passphrases.MAGIC) as path:
        assert "saved" in podling("backup", path)


def test_a_backup_on_standard_output_is_mixed_with_no_message(podling, tmp_path):
    (tmp_path / "stdout").symlink_to("/proc/self/fd/1")
    saved = subprocess.check_output([PODLING, "--dir", podling.root, "backup", tmp_path / "stdout"])
    assert b"cluster.yaml" in gzip.decompress(saved)


@pytest.mark.parametrize("kind", ["symlink", "device"])
def test_a_timeline(podling, tmp_path, kind):
    with special(kind, tmp_path, b"<html") as path:
        assert "wrote" in podling("ui", "--export", path)


@pytest.mark.parametrize("kind", ["symlink", "device"])
def test_a_snapshot_of_the_store(podling, tmp_path, kind):
    layout = Layout(podling.root)
    (replica,) = cluster_file.load(layout.cluster_file).replicas
    endpoint = f"unix://{layout.root / layout.socket(replica.etcd_socket)}"
    with special(kind, tmp_path, b"/registry/namespaces/default") as path:
        path.with_suffix(".part").write_text("mine")
        podling("store", "snapshot", "save", "--endpoints", endpoint, path)
        assert path.with_suffix(".part").read_text() == "mine"


def test_the_runtime_takes_no_file_for_its_socket(podling, tmp_path):
    (tmp_path / "notes").write_text("mine")
    said = Shell(tmp_path / "r")("runtime", "--listen", f"unix://{tmp_path}/notes", fails=True)
    assert (tmp_path / "notes").read_text() == "mine"
    assert "is not a socket" in said


def test_the_kubeconfig_of_the_cluster_stays_a_link_when_it_is_repaired(podling, tmp_path):
    link = Layout(podling.root).kubeconfig
    link.unlink()
    link.symlink_to(tmp_path / "config")
    podling("up")
    assert link.is_symlink()
    assert "client-key" in (tmp_path / "config").read_text()
