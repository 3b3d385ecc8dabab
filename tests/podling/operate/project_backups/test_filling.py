"""An uploaded backup makes all of its volumes or none, and nothing else."""

import os
import stat
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.operate.project_backups import archive, filling
from podling.operate.project_backups.messages import Order, Target
from podling.operate.volumes import restore_uploads
from podling.operate.volumes.backup_stream import Failed
from podling.operate.volumes.changes import Resize
from tests import releases
from tests.podling.operate.project_backups.made_files import backup, entry, file, volume

DIGEST = "0" * 32
GOOD = backup(volume("data", file(b"a")))
FORMAT_1 = Path(releases.__file__).with_name("formats") / "project-backup-1"


@pytest.fixture
def layout(tmp_path):
    return Layout(tmp_path / "cluster")


def fill(layout, content, claims=("data",), size=100, present=""):
    restore_uploads.write(layout, "uid", DIGEST, 0, content)
    targets = {each: Target(f"shared.podling.io/{each}", size, present) for each in claims}
    filling.fill(layout, Order("uid", DIGEST, targets))
    return layout.volumes / "shared.podling.io/data"


def left(layout):
    found = (*layout.volumes.glob("*/*"), *layout.restore_uploads.iterdir())
    return sorted(each.name for each in found)


def test_a_file_of_the_first_format_is_restored(layout):
    made = fill(layout, FORMAT_1.read_bytes())
    assert (made / "folder/link").read_text() == "saved" and left(layout) == ["data"]


def test_only_the_chosen_volumes_are_made_and_a_failed_base_backup_is_skipped(layout):
    failed = [*volume("data", file(b"part"))[:-1], Failed("", "")]
    stream = [*failed, *volume("other", file(b"b")), *volume("data", file(b"a"))]
    assert os.listdir(fill(layout, backup(stream, ["data", "other"]))) == ["a"]
    assert left(layout) == ["data"]


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"hello\n", "is not a file that"),
        (GOOD.replace(b"backup 1", b"backup 2"), "needs a newer release"),
        (GOOD[:-1], "is cut off"),
        (GOOD[:-1] + bytes([GOOD[-1] ^ 1]), "is damaged"),
        (backup(volume("data")[:-1]), "the volume data is incomplete"),
        (backup(volume("data"), ["data", "other"]), "the volume other is incomplete"),
        (backup(volume("data") * 2), "out of order"),
        (backup(volume("../data")), "out of order"),
        (backup(volume("other"), ["other"]), "lacks the volume data"),
        (backup(volume("data", file(b"../../../out"))), "no path within a volume"),
        (backup(volume("data", file(b"/out"))), "no path within a volume"),
        (backup(volume("data", entry(b"l", 0o120777, b"../.."), file(b"l/out"))), "lacks the dir"),
        (backup(volume("data", entry(b"", 0o120777, b".."))), "lacks the directory"),
        (backup(volume("data", entry(b"hard", 0o100644, b"../out"))), "do not allow"),
        (backup(volume("data", entry(b"device", 0o60666))), "do not allow"),
        (backup(volume("data", file(b"a", bytes(101)))), "more data than was announced"),
        (backup(volume("data", [Resize(0, 0, 1 << 50)])), "more than 1 TiB"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_bad_file_leaves_nothing(layout, content, why):
    with pytest.raises(archive.Unusable, match=why):
        fill(layout, content)
    assert not left(layout) and not [*layout.root.parent.rglob("out")]


def test_a_backup_that_would_fill_the_disk_is_refused_at_once(layout):
    with pytest.raises(OSError, match="the disk is too full"):
        fill(layout, GOOD, size=1 << 60)
    assert not left(layout)


def test_files_get_no_privileges(layout):
    capability = b"security.capability", bytes.fromhex("01000002" + "00200000" + "00" * 12)
    attributes = capability, (b"trusted.a", b"1"), (b"user.a", b"1")
    stream = volume("data", file(b"a", mode=0o6755, attributes=attributes), entry(b"d", 0o42775))
    made = fill(layout, backup(stream))
    assert [stat.S_IMODE((made / each).stat().st_mode) for each in "ad"] == [0o755, 0o2775]
    assert not {"security.capability", "trusted.a"} & {*os.listxattr(made / "a")}


def test_data_of_another_major_version_of_postgresql_is_refused(layout):
    (present := layout.volumes / "shared.podling.io/old/global").mkdir(parents=True)
    (present.parent / "PG_VERSION").write_text("17\n")

    def of_version(text):
        return backup(volume("data", file(b"PG_VERSION", text), entry(b"global", 0o40700)))

    with pytest.raises(archive.Unusable, match=r"PostgreSQL 15 in the volume data, but .* 17"):
        fill(layout, of_version(b"15\n"), present="shared.podling.io/old")
    assert left(layout) == ["old"]
    fill(layout, of_version(b"17\n"), present="shared.podling.io/old")


def test_what_killed_restores_have_left_is_removed(layout):
    (layout.volumes / "shared.podling.io/.project-restore-killed/new").mkdir(parents=True)
    for uid in ("abandoned", "running", "uid"):
        restore_uploads.write(layout, uid, "1" * 32, 0, b"part")
    os.utime(restore_uploads.file(layout, "abandoned", "1" * 32), (0, 0))
    restore_uploads.remove(layout, "uid")
    fill(layout, GOOD)
    assert left(layout) == ["data", f"running.{'1' * 32}"]
