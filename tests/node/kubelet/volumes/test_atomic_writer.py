"""The directory of a volume's current version."""

import os
import re
from pathlib import Path

from podling.node import rootless
from podling.node.kubelet.volumes.atomic_writer import write_files
from podling.node.kubelet.volumes.volume_files import VolumeFile
from tests import abilities
from tests.node.kubelet.volumes.mounting import mode


def test_an_earlier_release_s_directory_stays_until_the_content_changes(tmp_path: Path) -> None:
    old = tmp_path / "..76fd3709717f5128"
    old.mkdir()
    (old / "a").write_text("x")
    (tmp_path / "..data").symlink_to(old.name)
    assert not write_files(tmp_path, [VolumeFile("a", b"x", 0o644)])
    assert write_files(tmp_path, [VolumeFile("a", b"y", 0o644)])
    assert re.fullmatch(r"\.\.\d{4}(_\d\d){5}\.\d+", (tmp_path / "..data").readlink().name)
    assert not old.exists()


def test_a_version_is_finished_unseen_and_replaces_all_but_mount_points(tmp_path: Path) -> None:
    files = [VolumeFile("a/b/c", b"1", 0o644), VolumeFile("z", b"2", 0)]
    seen = []
    os.umask(0o077)
    for name in ("..failed", "mounted"):
        (tmp_path / name).mkdir()
    (tmp_path / "..data_tmp").symlink_to("..failed")
    assert write_files(tmp_path, files, lambda _: seen.extend(os.listdir(tmp_path)))
    version = os.readlink(tmp_path / "..data")
    assert set(seen) == {version, "..data_tmp", "mounted"}
    assert set(os.listdir(tmp_path)) == {version, "..data", "mounted", "a", "z"}
    assert {mode(tmp_path / name) for name in (version, "a", "a/b")} == {0o755}
    assert not write_files(tmp_path, reversed(files))


@abilities.needs(abilities.CHOWN)
def test_a_file_gets_its_owner_and_stays_private(tmp_path: Path) -> None:
    write_files(tmp_path, [VolumeFile("a", b"", 0o600, owner=7)])
    found = (tmp_path / "a").stat()
    assert (found.st_uid, found.st_gid, mode(tmp_path / "a")) == (7, os.getgid(), 0o600)


@abilities.needs(abilities.CHOWN)
def test_in_a_user_namespace_only_a_file_with_an_owner_becomes_readable(tmp_path, monkeypatch):
    monkeypatch.setenv(rootless.VARIABLE, "1")
    write_files(tmp_path, [VolumeFile("a", b"", 0o600, owner=0), VolumeFile("b", b"", 0o600)])
    assert [mode(tmp_path / name) for name in "ab"] == [0o644, 0o600]
