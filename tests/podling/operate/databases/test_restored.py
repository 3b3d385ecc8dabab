"""A restore removes what ties a server to our standby, and nothing else."""

import pytest

from podling.operate.backups import filling
from podling.operate.databases import restored
from podling.operate.volumes.backup_stream import Begin, Block, End
from podling.operate.volumes.records import Entry
from tests.podling.operate.backups.made_backups import backup

OURS = b"""synchronous_standby_names = 'podling_standby_2'
primary_conninfo = 'host=a user=podling_standby password='''''
primary_slot_name = 'podling_standby_2'
"""
THEIRS = b"""synchronous_standby_names = 'reports'
primary_conninfo = 'host=elsewhere'
"""
OTHER = b"# A comment\nssl_cert_file = 'podling_standby.crt'\n"


def volume(settings):
    folders = "", "18", "18/global", "18/pg_replslot"
    slots = "18/pg_replslot/podling_standby_2", "18/pg_replslot/mine"
    files = dict.fromkeys(("PG_VERSION", "standby.signal", "podling_standby.pass"), b"x")
    stream = [Begin("a"), *(Entry(each.encode(), 0o40700, 0, 0, 0) for each in folders + slots)]
    for name, content in (files | {"postgresql.auto.conf": settings}).items():
        stream += [Entry(f"18/{name}".encode(), 0o100600, 0, 0, 0, len(content)), Block(0, content)]
    return [*stream, End()]


@pytest.mark.parametrize(("settings", "kept"), [(OURS, b""), (THEIRS, THEIRS)])
def test_a_restored_server_has_no_standby_of_ours(tmp_path, settings, kept):
    saved = backup(tmp_path / "backup", volume(settings + OTHER))
    filling.fill_volumes(saved, {"a": tmp_path / "to/a"})
    data = tmp_path / "to/a/18"
    assert (data / "postgresql.auto.conf").read_bytes() == kept + OTHER
    assert (data / "standby.signal").exists() == bool(kept)
    assert [each.name for each in (data / "pg_replslot").iterdir()] == ["mine"]


@pytest.mark.parametrize("name", ["postgresql.auto.conf", "pg_replslot"])
def test_no_symbolic_link_is_followed(tmp_path, name):
    (data := tmp_path / "volume/global").mkdir(parents=True)
    (data.parent / "PG_VERSION").touch()
    (slot := tmp_path / "pg_replslot/podling_standby_1").mkdir(parents=True)
    (settings := tmp_path / "postgresql.auto.conf").write_bytes(OURS)
    (data.parent / name).symlink_to(tmp_path / name)
    restored.detach(data.parent)
    assert slot.exists() and settings.read_bytes() == OURS and (data.parent / name).is_symlink()
