"""Only a whole backup becomes restic's `podling.tar`, and no backup leaves a lock."""

import json
import os
import shutil
import signal
import subprocess
import sys

import pytest

from podling.cluster.layout import Layout
from podling.kube.objects import own_volumes
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.isolation import backup_places
from podling.operate.backups import restic_variables
from podling.operate.backups.backup_files import BackupError
from podling.operate.backups.restic import Repository
from tests.podling.operate.backups import stores
from tests.podling.operate.backups.commands import FORMATS, podling
from tests.podling.operate.volumes.families import running
from tests.waiting import eventually

needs_restic = pytest.mark.skipif(not shutil.which("restic"), reason="restic is not installed")
HALF_A_BACKUP = """
import sys
from pathlib import Path
from podling.operate.backups.restic import Repository
from podling.cluster.layout import Layout
with Repository(Layout(Path(sys.argv[1])), sys.argv[2]).writing() as stream:
    stream.write(bytes(4 << 20))
    print(flush=True)
    sys.stdin.read()
"""


def restic(*arguments):
    return subprocess.check_output(["restic", "--no-cache", *arguments])


def kill(writer, number, *, reaches_all=False):
    """Send a signal to the writer of a backup, and wait until all its processes have ended."""
    below = list(process_table.descendants(writer.pid))
    for pid in [writer.pid, *below * reaches_all]:
        os.kill(pid, number)

    def have_ended():
        return all(each is None or each.state == "Z" for each in map(process_table.stat, below))

    eventually(have_ended, 60, lambda: "restic to end")


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.setenv("RESTIC_REPOSITORY", str(tmp_path / "repository"))
    monkeypatch.setenv("RESTIC_PASSWORD", "word")
    (tmp_path / "run").mkdir()
    restic("init")
    return tmp_path / "repository"


@pytest.mark.ci
@needs_restic
def test_a_service_that_stops_during_a_backup_leaves_neither_a_snapshot_nor_a_lock(repository):
    with running(sys.executable, "-c", HALF_A_BACKUP, repository.parent, repository) as writer:
        assert os.listdir(repository / "locks")
        kill(writer, signal.SIGTERM, reaches_all=True)
    assert os.listdir(repository / "snapshots") == os.listdir(repository / "locks") == []


@pytest.mark.ci
@needs_restic
def test_a_killed_backup_leaves_nothing_and_the_next_removes_the_lock_of_a_power_cut(repository):
    with running(sys.executable, "-c", HALF_A_BACKUP, repository.parent, repository) as writer:
        (lock,) = (repository / "locks").iterdir()
        content = lock.read_bytes()
        kill(writer, signal.SIGKILL)
    assert os.listdir(repository / "snapshots") == os.listdir(repository / "locks") == []
    lock.write_bytes(content)
    with Repository(Layout(repository.parent), str(repository)).writing() as stream:
        stream.write(b"whole")
    assert not os.listdir(repository / "locks")
    assert restic("dump", "latest", "podling.tar") == b"whole"


@pytest.mark.ci
@needs_restic
def test_an_incomplete_backup_is_neither_restored_nor_kept_instead(served, repository, tmp_path):
    csi = own_volumes.source(own_volumes.LOCAL, "data", "node-1")
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "data"}}
    served.front.close()
    stores.fill(
        served, tmp_path, {b"/registry/persistentvolumes/data": volume | {"spec": {"csi": csi}}}
    )
    (folder := served.layout.volumes / own_volumes.folder(csi)).mkdir(parents=True)
    (folder / "file").write_text("the only rows")
    backup = served.layout, "backup", f"--restic={repository}"
    assert "saved podling.tar with restic\n" in podling(*backup)
    shutil.rmtree(folder)
    assert "saved podling-incomplete.tar with restic, but not" in podling(*backup, fails=True)

    restic("forget", "--keep-last=1")
    assert b"the only rows" in restic("dump", "--path=/podling.tar", "latest", "podling.tar")
    paths = [each["paths"] for each in json.loads(restic("snapshots", "--json"))]
    assert paths == [["/podling.tar"], ["/podling-incomplete.tar"]]


@pytest.fixture
def fake_restic(tmp_path, monkeypatch):
    """Return a function that puts a script first on the PATH, under restic's name."""
    (tmp_path / "bin").mkdir()
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.defpath}")

    def install(script):
        (tmp_path / "bin/restic").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "bin/restic").chmod(0o755)

    return install


@pytest.mark.ci
def test_a_restic_that_ends_early_fails_the_backup(fake_restic, tmp_path):
    fake_restic("exit 0")
    (tmp_path / "run").mkdir()
    with (
        pytest.raises(BackupError, match="did not save"),
        Repository(Layout(tmp_path), "s3:store.test/bucket").writing() as stream,
    ):
        stream.write(bytes(8 << 20))


@pytest.mark.ci
def test_a_schedule_keeps_its_credentials_privately(stopped, fake_restic, tmp_path, monkeypatch):
    layout, seen = stopped.layout, tmp_path / "seen"
    fake_restic(f'cat >{tmp_path}/saved; echo "$B2_ACCOUNT_KEY $HOME $RESTIC_CACHE_DIR" >{seen}')
    (tmp_path / "secret").write_text("word")
    monkeypatch.setenv("B2_ACCOUNT_KEY", "made-up")
    home, secret = os.environ["HOME"], f"--passphrase-file={tmp_path}/secret"
    podling(layout, "backup", "--restic=b2:bucket", secret, "--every=6h")
    seen.unlink()
    monkeypatch.setenv("PATH", str(tmp_path / "nothing"))
    monkeypatch.delenv("B2_ACCOUNT_KEY")
    monkeypatch.setenv("HOME", str(tmp_path))  # Without one, the account's real home would count.

    podling(layout, "backup", "--scheduled")

    assert seen.read_text() == f"made-up {home} {layout.root}/run/restic-cache\n"
    assert b"made-up" not in (tmp_path / "saved").read_bytes()
    assert layout.restic_variables.stat().st_mode & 0o777 == 0o600
    assert str(tmp_path / "secret") in backup_places.known()
    podling(layout, "backup", "--every=0")
    assert not layout.restic_variables.exists()


def test_only_the_variables_of_the_storage_are_kept(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "key").touch()
    given = dict.fromkeys(
        ["GOOGLE_APPLICATION_CREDENTIALS", "AWS_PROFILE", "RESTIC_PASSWORD", "GITHUB_TOKEN"], "key"
    )
    assert restic_variables.among(given) == {
        "GOOGLE_APPLICATION_CREDENTIALS": str(tmp_path / "key"),
        "AWS_PROFILE": "key",
    }


def test_variables_of_format_1_are_read_and_damaged_ones_are_refused(tmp_path):
    (layout := Layout(tmp_path)).pki.mkdir()
    shutil.copy(FORMATS / "restic-variables-1.json", layout.restic_variables)
    assert restic_variables.load(layout)["AWS_ACCESS_KEY_ID"] == "made-up"
    layout.restic_variables.write_text("{")
    with pytest.raises(BackupError, match="set the schedule again"):
        restic_variables.load(layout)
