"""The shim's files, as a power cut leaves them."""

import json

import pytest

from podling.node.runtime.shim.process_files import (
    ProcessFiles,
    ShimIdentity,
    StateError,
    migrate_launcher_state,
)
from podling.node.runtime.shim.protocol import ProcessRecord

RECORD = ProcessRecord("c1", 7, 8, "boot", 9)
IDENTITY = ShimIdentity("marker", "boot", 1, "pid:[2]", 3, 4)


@pytest.mark.parametrize("left", [b"", bytes(80), b'{"a": "'.ljust(4096, b"x")], ids=len)
def test_a_file_that_lacks_blocks_counts_as_absent(tmp_path, left):
    files = ProcessFiles(tmp_path)
    files.prepare()
    for name in ("shim.json", "cgroup.json", "processes/c1.json"):
        (tmp_path / name).write_bytes(left)
    assert (files.load_identity(), files.load_cgroup(), files.load()) == (None, {}, [])


def test_what_is_saved_comes_back_and_is_for_this_user_only(tmp_path):
    files = ProcessFiles(tmp_path / "a/b")
    assert files.load() == []
    for _ in range(2):
        files.prepare()
    files.save(RECORD)
    files.save_identity(IDENTITY)
    files.save_cgroup({"pids": "/a"})
    assert (files.load(), files.load_identity()) == ([RECORD], IDENTITY)
    assert files.load_cgroup() == {"pids": "/a"}
    assert {path.stat().st_mode & 0o777 for path in tmp_path.glob("a/b/**/*")} == {0o600, 0o700}
    for _ in range(2):
        files.delete("c1")
    assert files.load() == []


@pytest.mark.parametrize("name", ["shim.json", "processes/c1.json"])
@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ("{", "is damaged"),
        ("[]", "is damaged"),
        ('{"version": 1}', "is damaged"),
        ('{"version": 9}', "has version 9"),
    ],
)
def test_a_damaged_file_is_named(tmp_path, name, content, problem):
    files = ProcessFiles(tmp_path)
    files.prepare()
    (tmp_path / name).write_text(content)
    with pytest.raises(StateError, match=f"{name} {problem}.* remove "):
        files.load_identity() or files.load()


def test_a_record_that_cannot_be_saved_stops_no_container(tmp_path, caplog):
    ProcessFiles(tmp_path / "gone").save(RECORD)
    assert "cannot save process c1" in caplog.text


@pytest.mark.parametrize("name", ["launcher.json", "shim.json"])
def test_the_first_releases_state_is_taken_over_once_even_after_an_interruption(tmp_path, name):
    for marker in ("first", "later"):
        (tmp_path / "launcher").mkdir()
        values = {"version": 1, "marker": marker, "boot_id": "b", "forks": 1}
        (tmp_path / "launcher" / name).write_text(json.dumps(values))
        migrate_launcher_state(tmp_path / "shim")
        assert ProcessFiles(tmp_path / "shim").load_identity() == ShimIdentity("first", "b", 1)
