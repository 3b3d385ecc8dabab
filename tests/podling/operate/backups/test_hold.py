"""A restore holds the backup schedule back until it is resumed or dropped."""

import shutil

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import Layout
from podling.node.runtime.shim.isolation import backup_places
from podling.operate.backups import archive, hold, schedule
from podling.operate.backups.hold import Hold
from podling.operate.backups.schedule import Schedule
from tests.podling.operate.backups.commands import FORMATS, podling


@pytest.fixture
def held(stopped, tmp_path):
    planned = Schedule(3600, 3, str(tmp_path / "saved"), "former", volumes=False)
    hold.save(stopped.layout, Hold(planned))
    return stopped.layout


def test_a_resumed_schedule_makes_a_backup_under_the_new_cluster_s_name(held):
    assert "after-restore resume" in hold.problem(held)
    assert "resumed the backup schedule\n" in podling(held, "after-restore", "resume")
    planned = schedule.load(held)
    assert (planned.every, planned.keep, len(planned.made())) == (3600, 3, 1)
    assert planned.prefix != "former" and not hold.problem(held)
    assert str(planned.made()[0]) in backup_places.known()
    assert "nothing is on hold" in podling(held, "after-restore", "resume")


def test_a_schedule_that_cannot_be_resumed_stays_on_hold_until_another_is_set(held, tmp_path):
    (tmp_path / "saved").touch()
    assert "Nothing was resumed" in podling(held, "after-restore", "resume", fails=True)
    assert hold.problem(held) and schedule.load(held) is None
    podling(held, "backup", tmp_path / "other", "--every=1h", "--no-volumes")
    assert not hold.problem(held)


def test_a_dropped_schedule_makes_no_backup(held, tmp_path):
    assert "dropped the backup schedule\n" in podling(held, "after-restore", "drop")
    assert not hold.problem(held) and schedule.load(held) is None
    assert not (tmp_path / "saved").exists()


def test_a_backup_that_is_made_meanwhile_keeps_the_schedule(held, tmp_path):
    podling(held, "backup", tmp_path / "file", "--no-volumes")
    (target := Layout.at(tmp_path / "restored")).create()
    archive.restore(
        target, tmp_path / "file", ClusterSpec(user_ids="single"), set(), new_keys=False
    )
    assert hold.load(target) == hold.load(held) != Hold()


def test_a_record_of_format_1_is_read_and_a_damaged_one_still_holds(tmp_path):
    layout = Layout(tmp_path)
    shutil.copy(FORMATS / "restore-hold-1.json", layout.hold)
    assert hold.load(layout).schedule.folder == "/mnt/backups"
    assert "the backup schedule and the heartbeat" in hold.problem(layout)
    layout.hold.write_text("{")
    assert hold.problem(layout)
