"""A backup never replaces a better one, and removes what killed ones have left."""

import pytest

from podling.operate.backups import destinations, schedule
from podling.operate.backups.contents import Contents


@pytest.mark.parametrize(
    ("old", "failed", "files"),
    [
        ("old", {}, {"b": "new"}),
        ("old", {"a/b": "why"}, {"b": "old", "b.incomplete": "new"}),
        ("", {"a/b": "why"}, {"b": "new"}),
    ],
)
def test_only_a_complete_backup_replaces_another(tmp_path, old, failed, files):
    def write(path):
        path.write_text("new")
        return Contents(failed_volumes=failed)

    (tmp_path / "b").write_text(old)
    written, _ = destinations.save(tmp_path / "b", write)
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == files
    assert written.read_text() == "new"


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
