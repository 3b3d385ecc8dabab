"""A backup never replaces a better one, and removes what killed ones have left."""

import io
import tarfile

import pytest

from podling.operate.backups import destinations, schedule
from podling.operate.backups.backup_files import BackupError
from podling.operate.backups.contents import Contents
from tests.releases.record import HERE

OLD = (HERE / "f0f8334a/backup.tar.gz").read_bytes()


def save(path, failed=None):
    def write(target):
        target.write_bytes(b"new")
        return Contents(failed_volumes=failed or {})

    return destinations.save(path, write)[0]


def own_archive():
    with tarfile.open(fileobj=(content := io.BytesIO()), mode="w:gz") as archive:
        archive.addfile(tarfile.TarInfo("photos"))
    return content.getvalue()


@pytest.mark.parametrize(
    ("old", "failed", "files"),
    [
        (OLD, {}, {"b": b"new"}),
        (OLD, {"a/b": "why"}, {"b": OLD, "b.incomplete": b"new"}),
        (b"", {"a/b": "why"}, {"b": b"new"}),
    ],
    ids=["complete", "incomplete", "empty"],
)
def test_only_a_complete_backup_replaces_another(tmp_path, old, failed, files):
    (tmp_path / "b").write_bytes(old)
    written = save(tmp_path / "b", failed)
    assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == files
    assert written.read_bytes() == b"new"


@pytest.mark.parametrize("name", ["57fb068f/backup.tar.gz", "formats/backup-3.tar.gz.enc"])
def test_an_old_or_encrypted_backup_is_replaced_even_if_it_is_cut_off(tmp_path, name):
    (tmp_path / "b").write_bytes((HERE / name).read_bytes()[:-100])
    assert save(tmp_path / "b").read_bytes() == b"new"


@pytest.mark.parametrize("content", [b"swordfish\n", own_archive()], ids=["text", "archive"])
@pytest.mark.parametrize("has_hard_link", [False, True])
def test_a_file_that_is_not_a_backup_is_never_replaced(tmp_path, content, has_hard_link):
    (tmp_path / "b").write_bytes(content)
    if has_hard_link:  # Such a file would be overwritten in place.
        (tmp_path / "link").hardlink_to(tmp_path / "b")
    with pytest.raises(BackupError, match="is not a backup"):
        save(tmp_path / "b")
    assert (tmp_path / "b").read_bytes() == content


def test_unfinished_backups_are_removed_unless_they_are_being_written(tmp_path):
    dated = schedule.file_name("vm1-7f", 0, encrypted=True)
    for name in "b", "b.incomplete", dated, "notes":
        (tmp_path / f".{name}.a_345678.new").write_text("left")
    with destinations.writing(tmp_path / dated) as other:
        other.write(b"running")
        other.flush()
        with destinations.writing(tmp_path / "b") as file:
            file.write(b"new")
    assert {each.name for each in tmp_path.iterdir()} == {"b", dated, ".notes.a_345678.new"}
