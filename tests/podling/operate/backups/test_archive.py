"""A restore brings back all that a backup saved, and neither destroys what is there."""

import contextlib
import gzip
import io
import os
import re
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.identity import secret_keys
from podling.cluster.layout import RESTORING, Layout
from podling.cluster.state import cluster_file
from podling.controlplane.raft.storage import StoredState
from podling.controlplane.wal.data_dir import DataDir
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.position_file import UNREACHABLE, PositionFile
from podling.controlplane.wal.segments import Identity
from podling.launcher.forking import process_lock, running_code
from podling.operate.backups import archive, hold, passphrases, schedule
from podling.operate.backups.backup_files import BackupError
from podling.operate.backups.hold import Hold
from podling.operate.backups.schedule import Schedule
from tests.podling.operate.backups import stores

DAILY = Schedule(86400, 7, "/backups", "a")
TOKENS = "secret,alice,1\n"


@pytest.fixture
def backup(tmp_path):
    return tmp_path / "backup.tar.gz"


@pytest.fixture
def target(tmp_path):
    layout = Layout.at(tmp_path / "restored")
    layout.create()
    return layout


def restore(layout, backup, *, new_keys=False, relocate=False, passphrase=b"", **given):
    spec = ClusterSpec(user_ids="single", **given)
    options = {"new_keys": new_keys, "relocate": relocate, "passphrase": passphrase}
    archive.restore(layout, backup, spec, set(given), **options)


def members(backup):
    with tarfile.open(backup) as packed:
        return {each.name: packed.extractfile(each).read() for each in packed}


def repack(backup, content):
    with tarfile.open(backup, "w:gz") as packed:
        for name, data in content.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            packed.addfile(member, io.BytesIO(data))


def test_objects_keys_and_settings_come_back_under_a_new_identity(stopped, backup, target):
    source = stopped.layout
    stopped.change(static_tokens=TOKENS)
    secret_keys.save(source, secret_keys.first_file())
    source.images.write_text("version: 3\nimages: {}\n")
    schedule.save(source, DAILY)
    archive.save(source, backup, print)
    assert not backup.stat().st_mode & 0o077, "it has all secrets"
    restore(target, backup)
    assert hold.load(target) == Hold(DAILY)
    assert not target.backup_schedule.exists(), "the restore may be a rehearsal"
    for name in ("pki/ca.crt", "pki/ca.key", "pki/sa.key", "pki/encryption.yaml", "images.yaml"):
        assert (target.root / name).read_bytes() == (source.root / name).read_bytes(), name
    revision, objects = stores.read(target)
    assert objects == stores.OBJECTS
    assert revision > stores.read(source)[0] + 10**6, "clients may have seen later revisions"
    old, new = stopped.cluster, cluster_file.load(target.cluster_file)
    assert (new.api_url, new.network, new.static_tokens) == (old.api_url, old.network, TOKENS)
    assert len(new.replicas) == len(new.nodes) == 1
    assert new.cluster_id != old.cluster_id and not new.established
    assert not (target.root / RESTORING).exists()


def test_new_keys_leave_out_every_credential_but_not_the_keys_of_secrets(stopped, backup, target):
    stopped.change(static_tokens=TOKENS)
    secret_keys.save(stopped.layout, secret_keys.first_file())
    archive.save(stopped.layout, backup, print, archive.Options(planned=DAILY))
    given = {"service_account_algorithm": "RS256", "replicas": 3}
    restore(target, backup, new_keys=True, **given)
    assert hold.load(target).schedule == DAILY
    assert {each.stem for each in target.pki.iterdir()} == {"encryption"}
    new = cluster_file.load(target.cluster_file)
    assert (new.static_tokens, new.service_account_algorithm) == ("", "RS256")
    assert len({each.member_id for each in new.replicas}) == 3
    assert stores.read(target, "replica-3")[1] == stores.OBJECTS


def test_a_restore_can_be_repeated_only_until_its_cluster_has_run(stopped, backup, target):
    archive.save(stopped.layout, backup, print)
    (target.root / RESTORING).touch()
    (target.data("replica-2") / "half").mkdir(parents=True)
    restore(target, backup)
    assert not target.hold.exists()
    assert not target.data("replica-2").exists() and not target.encryption.exists()
    first = cluster_file.load(target.cluster_file)
    restore(target, backup)
    assert cluster_file.load(target.cluster_file) == first
    with pytest.raises(BackupError, match="there is a cluster in"):
        restore(target, backup, new_keys=True)
    cluster_file.save(replace(first, established=True), target.cluster_file)
    (target.root / RESTORING).touch()
    with pytest.raises(BackupError, match="there is a cluster in"):
        restore(target, backup)
    (target.root / RESTORING).unlink()
    target.cluster_file.unlink()
    with pytest.raises(BackupError, match="there is a cluster in"):
        restore(target, backup)
    assert stores.read(target)[1] == stores.OBJECTS


def test_a_taken_address_is_left_only_on_request(stopped, backup, target):
    archive.save(stopped.layout, backup, print)
    stopped.front.open()
    with pytest.raises(LauncherError, match="add --relocate"):
        restore(target, backup)
    restore(target, backup, relocate=True)
    prefix = cluster_file.load(target.cluster_file).network.removesuffix(".0.0/16")
    assert prefix != "127.1"
    assert stores.read(target)[1][stores.SERVICE]["spec"]["clusterIP"] == f"{prefix}.0.20"


def test_a_file_that_is_no_whole_backup_is_refused_before_a_cluster_exists(stopped, backup, target):
    def refused(reason, **options):
        with pytest.raises(LauncherError, match=reason):
            restore(target, backup, **options)
        assert not target.cluster_file.exists() and not target.has_data()

    archive.save(stopped.layout, backup, print)
    content = members(backup)
    assert content["version"] == b"4\n", "a reader of format 3 cannot restore its volumes"
    refused("encrypts Secrets as the backup did", encrypt_secrets=False)
    backup.write_bytes(backup.read_bytes()[:-4])
    refused("is damaged, or not from")
    backup.write_bytes(passphrases.NAME + b"2\n")
    refused("is encrypted: add --passphrase-file")
    refused("from a later version", passphrase=b"sesame")
    for version in (b"5", b"next"):
        repack(backup, content | {"version": version})
        refused(f"has format {version.decode()}, and this version")
    repack(backup, {name: data for name, data in content.items() if name != "pki/sa.key"})
    refused("it has no pki/sa.key")
    repack(backup, content | {"snapshot": content["snapshot"][:-1]})
    refused("the backup cannot be restored")


def test_a_backup_of_format_1_is_read_and_no_foreign_member_is_written(stopped, backup, target):
    archive.save(stopped.layout, backup, print)
    content = members(backup) | {"../stray": b"", "backups.json": b"{"}
    del content["version"]
    repack(backup, content)
    restore(target, backup)
    assert not target.hold.exists()
    assert target.cluster_file.exists() and not list(target.root.rglob("stray"))


def test_a_backup_that_would_be_useless_does_not_replace_the_last_one(served, backup):
    def refused(reason):
        with pytest.raises(LauncherError, match=reason):
            archive.save(layout, backup, print)
        assert backup.read_bytes() == b"the last one"

    layout = served.layout
    backup.write_bytes(b"the last one")
    refused("cannot read the store")
    with os.fdopen(process_lock.hold(layout.lock("replica-1-store"))):
        running_code.record(layout, "replica-1-store", os.getpid())
        refused("there is no quorum")
    layout.encryption_marker.touch()
    refused("Secrets cannot be decrypted without it")
    served.change(in_memory=True)
    refused("has no store to back up")
    served.join()
    served.change(replicas=())
    refused("only a node; run that on one with a replica: a, b")


@pytest.mark.parametrize(
    ("replicas", "lost", "outcome"),
    [(3, 0, ""), (3, 1, "every acknowledged"), (2, 1, "every acknowledged")],
)
def test_a_backup_passes_over_damaged_replicas_and_says_what_that_costs(
    stopped, backup, target, replicas, lost, outcome
):
    archive.save(stopped.layout, backup, print)
    restore(target, backup, replicas=replicas)
    for number in range(1, lost + 1):
        (target.data(f"replica-{number}") / "member.json").write_text("")
    said = []
    archive.save(target, backup, said.append)
    assert [outcome in each for each in said if "warning" in each] == [True] * bool(lost)


@pytest.mark.parametrize("others", [["replica-1"], ["replica-1", "replica-2"]])
def test_a_log_from_an_older_copy_does_not_count_as_intact(stopped, backup, target, others):
    archive.save(stopped.layout, backup, print)
    restore(target, backup, replicas=3)
    cluster, place = cluster_file.load(target.cluster_file), target.log_position("replica-3")
    identity = Identity(cluster.cluster_id, cluster.replica("replica-3").member_id)
    data = DataDir.open(OsDisk(), target.data("replica-3"), identity)
    with contextlib.closing(data):
        writer = data.recover(StoredState()).writer
        writer.open()()
        writer.close()()
    PositionFile(OsDisk(), place, identity, place.parent.stat().st_ino).set(UNREACHABLE)
    for name in others:
        (target.data(name) / "member.json").write_text("")
    with pytest.raises(BackupError, match="replica-3 is unusable; that is a majority"):
        archive.save(target, backup, print)


def test_a_damaged_majority_stops_a_backup_until_its_files_are_kept_elsewhere(
    stopped, backup, target, tmp_path
):
    archive.save(stopped.layout, backup, print)
    restore(target, backup, replicas=3)
    before, said = backup.read_bytes(), []
    damaged = [target.data("replica-1"), target.data("replica-2")]
    for data in damaged:
        (data / "member.json").write_text("")
    for data in damaged:
        with pytest.raises(BackupError, match=f"a majority.*move {re.escape(str(data))}"):
            archive.save(target, backup, said.append)
        data.rename(tmp_path / f"kept-{data.name}")
    assert backup.read_bytes() == before

    archive.save(target, backup, said.append)
    assert ["may lack" in each for each in said if "warning" in each] == [True]


@pytest.mark.parametrize("packed", [None, b"text", b"\0"])
def test_a_huge_file_that_is_no_backup_is_refused_without_being_read(backup, target, packed):
    with backup.open("wb") as file:
        file.write(gzip.compress(packed * 100_000) if packed else b"")
        file.truncate(1 << 36)
    try:
        with pytest.raises(BackupError, match="not from `podling backup`"):
            restore(target, backup)
    finally:
        backup.unlink()


def test_a_device_without_an_end_is_refused(target):
    with pytest.raises(BackupError, match="not from `podling backup`"):
        restore(target, Path("/dev/zero"))
