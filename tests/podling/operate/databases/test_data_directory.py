import os
import struct

import pytest

from podling.operate.databases.data_directory import OTHER_FILES, DataDirectory


def made(volume, path="."):
    (folder := volume / path / "global").mkdir(parents=True)
    (folder / "pg_control").write_bytes(struct.pack("=QIIiiqQ", 77, 1300, 0, 1, 0, 0, 4096))
    (folder.parent / "PG_VERSION").write_text("15\n")
    return folder.parent


@pytest.mark.parametrize("path", [".", "pgdata", "18/docker"])
def test_it_is_found_beside_empty_directories_and_a_shells_history(tmp_path, path):
    assert DataDirectory.find(tmp_path) is None
    made(tmp_path, path)
    (tmp_path / "data").mkdir()
    (tmp_path / ".psql_history").touch()
    files = DataDirectory.find(tmp_path).describe()
    assert (files.directory, files.control, files.obstacle) == (path, ("77", True, 4096), "")


@pytest.mark.parametrize("other", ["dump.sql", "17/docker/PG_VERSION", "a/b/c/d/e"])
def test_other_files_in_the_volume_rule_out_a_standby(tmp_path, other):
    made(tmp_path, "18/docker")
    (tmp_path / other).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / other).touch()
    assert DataDirectory.find(tmp_path).describe().obstacle == OTHER_FILES


def test_a_log_outside_the_directory_rules_out_a_standby(tmp_path):
    (made(tmp_path) / "pg_wal").symlink_to("/wal")
    assert "outside" in DataDirectory.find(tmp_path).describe().obstacle


def test_a_pod_cannot_have_other_files_read_or_written(tmp_path):
    data, secret = made(tmp_path / "volume", "data"), made(tmp_path / "other") / "postgresql.conf"
    secret.write_text("secret")
    directory = DataDirectory.find(tmp_path / "volume")
    (data / "postgresql.conf").symlink_to(secret)
    (data / "pgsql_tmp.podling").symlink_to(secret)
    os.mkfifo(data / "pg_hba.conf")
    for name in ("postgresql.conf", "pg_hba.conf"):
        with pytest.raises(OSError, match=r"symbolic links|not a regular file"):
            directory.read(name)
    directory.write("standby.signal", b"")
    data.rename(tmp_path / "away")
    data.symlink_to(secret.parent)
    with pytest.raises(NotADirectoryError):
        directory.write("postgresql.conf", b"")
    assert secret.read_text() == "secret"
