"""Which paths are remembered as those of backups."""

import pytest

from podling.node.runtime.shim.isolation import backup_places

FIRST, SECOND = "podling-20270101T000000Z.tar.gz", "vm1-ab-20270102T000000Z.tar.gz.enc"


@pytest.fixture
def disk(tmp_path, monkeypatch):
    for name in ("home", "disk"):
        (tmp_path / name).mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    (tmp_path / "disk" / FIRST).touch()
    return tmp_path / "disk"


def known(top):
    return {each for each in backup_places.known() if each.startswith(str(top))}


def test_a_file_is_remembered_at_its_real_path_and_a_url_is_not(disk):
    (disk / "latest").symlink_to(FIRST)
    backup_places.remember(disk / "latest", disk / FIRST, "", "s3:example.org/bucket", "/dev/null")
    assert known(disk) == {str(disk / FIRST)}
    assert len(list((disk.parent / "home" / backup_places.LINKS).iterdir())) == 1


def test_a_directory_is_hidden_as_a_whole_only_while_it_has_nothing_else(disk):
    (disk / "lost+found").mkdir()
    backup_places.remember_folder(disk)
    assert known(disk) == {str(disk), str(disk / FIRST)}
    (disk / FIRST).rename(disk / SECOND)
    (disk / "photo.png").touch()
    backup_places.remember_folder(disk)
    assert known(disk) == {str(disk / SECOND)}


def test_a_home_is_never_hidden_as_a_whole(disk, monkeypatch):
    monkeypatch.setenv("HOME", str(disk))
    backup_places.remember_folder(disk)
    assert known(disk) == {str(disk / FIRST)}


def test_the_links_of_format_1_are_read_without_their_targets(disk):
    links = disk.parent / "home/.local/state/podling/backups-1"
    links.mkdir(parents=True)
    (links / "0123456789abcdef").symlink_to(disk / "unmounted")
    assert known(disk) == {str(disk / "unmounted")}
