"""Backups of a cluster, by hand and by schedule."""

import tarfile
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e]
VERSION = ("-o", "jsonpath={.metadata.resourceVersion}")


@pytest.mark.ci
def test_a_backup_brings_back_what_was_there_then(podling: Shell, tmp_path: Path) -> None:
    saved, damaged = tmp_path / "saved", tmp_path / "damaged"
    podling("up", "--replicas=1", "--nodes=0", "--max-pods=300", "--controllers=*,-job")
    podling("kubectl", "create", "configmap", "before")
    podling("backup", str(saved))
    seen = podling("kubectl", "create", "configmap", "after", *VERSION)
    assert saved.stat().st_mode & 0o077 == 0
    assert "there is a cluster" in podling("up", f"--restore={saved}", fails=True)
    podling("down", "--purge")
    damaged.write_bytes(saved.read_bytes()[:-1])
    assert "is damaged" in podling("up", f"--restore={damaged}", fails=True)

    podling("up", f"--restore={saved}", "--replicas=3")

    found = cluster_file.load(Layout(podling.root).cluster_file)
    assert (found.nodes, found.max_pods, found.controllers) == ((), 300, "*,-job")
    podling("kubectl", "get", "configmap", "before")
    assert int(podling("kubectl", "create", "configmap", "after", *VERSION)) > int(seen) + 10**6


@pytest.mark.release
def test_scheduled_backups_replace_their_own_oldest(podling: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "backups"
    podling("up", "--replicas=1", "--nodes=0")
    first = Path(podling("backup", str(folder), "--every=1s", "--keep=2").split()[1])
    by_hand = Path(podling("backup", str(folder)).split()[1])

    eventually(lambda: not first.exists(), 90, lambda: "two more backups")

    podling("backup", "--every=0")
    assert by_hand.exists()
    assert len(list(folder.iterdir())) == 3


@pytest.mark.release
@pytest.mark.parametrize("new_keys", [False, True])
def test_static_tokens_are_restored_unless_all_credentials_are_replaced(
    podling: Shell, tmp_path: Path, new_keys: bool
) -> None:
    saved, tokens = tmp_path / "saved", tmp_path / "tokens.csv"
    tokens.write_text("secret,jane,1\n")
    podling("up", "--replicas=1", "--nodes=0", f"--token-auth-file={tokens}")
    podling("backup", str(saved))
    podling("down", "--purge")

    podling(
        "up", f"--restore={saved}", *["--new-keys", "--service-account-algorithm=RS256"] * new_keys
    )

    found = cluster_file.load(Layout(podling.root).cluster_file)
    assert ("jane" in found.static_tokens) != new_keys
    assert ("RS256" in podling("kubectl", "get", "--raw=/openid/v1/jwks")) == new_keys


@pytest.mark.release
def test_a_backup_of_a_later_format_is_refused(podling: Shell, tmp_path: Path) -> None:
    (tmp_path / "version").write_text("5\n")
    with tarfile.open(tmp_path / "later", "w:gz") as archive:
        archive.add(tmp_path / "version", "version")
    assert "has format 5" in podling("up", f"--restore={tmp_path / 'later'}", fails=True)
