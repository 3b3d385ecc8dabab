"""No backup goes to the directory of a file system that is no longer mounted."""

import os
import shutil
import subprocess

import pytest

from podling.cluster.layout import Layout
from podling.operate.backups import mounts, schedule
from podling.operate.backups.backup_files import BackupError
from tests import abilities
from tests.node.runtime import threads
from tests.podling.operate.backups.commands import FORMATS, podling


@pytest.mark.ci_root
@abilities.needs(abilities.MOUNT)
def test_backups_fail_while_their_share_is_missing_unless_that_is_allowed(stopped, tmp_path):
    layout, share, link = stopped.layout, tmp_path / "share", tmp_path / "link"
    share.mkdir()
    link.symlink_to(share)

    def while_mounted():
        subprocess.run(["mount", "-t", "tmpfs", "none", share], check=True)
        podling(layout, "backup", share, "--every=6h")
        podling(layout, "backup", "--scheduled")

    threads.in_thread(while_mounted, threads.MOUNTS)
    missing = f"{share} is not mounted"
    assert missing in podling(layout, "backup", "--scheduled", fails=True)
    assert missing in schedule.last_error(layout)
    for others in [share / "file"], [link], [share / "new", "--every=1h"], [f"--restic={share}/r"]:
        assert missing in podling(layout, "backup", *others, fails=True)
    assert not os.listdir(share)
    podling(layout, "backup", tmp_path / "shared")

    podling(layout, "backup", share, "--allow-unmounted")
    podling(layout, "backup", "--scheduled")
    assert schedule.last_error(layout) == ""


def test_a_record_of_format_1_is_read_and_a_damaged_one_allows_nothing(tmp_path):
    layout = Layout(tmp_path)
    shutil.copy(FORMATS / "backup-mounts-1.json", layout.backup_mounts)
    with pytest.raises(BackupError, match="/mnt/backups-of-podling is not mounted"):
        mounts.check(layout, tmp_path / "/mnt/backups-of-podling/daily")
    mounts.check(layout, tmp_path)
    layout.backup_mounts.write_text("{")
    with pytest.raises(BackupError, match="is damaged"):
        mounts.check(layout, tmp_path)


def test_the_file_system_of_the_cluster_itself_is_not_remembered(tmp_path):
    mounts.note(layout := Layout(tmp_path), tmp_path / "backups" / "file")
    assert not layout.backup_mounts.exists()
