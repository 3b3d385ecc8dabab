"""Which volume directories may be marked, copied and removed."""

import contextlib
import subprocess

import pytest

from podling.kube.objects.volume_state import Mark
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes.replication import directories
from tests import abilities
from tests.contract.disks import A, at
from tests.node.runtime import threads
from tests.podling.operate.volumes.replication.pair import Pair


def test_a_missing_directory_cannot_be_registered_as_a_volume(pair):
    with pytest.raises(OSError, match="missing"):
        directories.adopt(pair.owner, at(A, "lost"), "id")
    assert VolumeMarks(pair.owner.volumes).folders() == [at(A)]


def test_a_volume_directory_that_was_emptied_while_unused_is_not_copied(pair):
    (pair.volume / "file").touch()
    directories.adopt(pair.owner, at(A), "other")
    (pair.volume / "file").unlink()
    with pytest.raises(OSError, match="emptied"):
        pair.copy(identity="other")


def test_files_restored_from_a_backup_do_not_overwrite_the_existing_copy(pair):
    (pair.volume / "file").write_text("one")
    version = pair.copy()
    (pair.volume / "file").write_text("restored")
    VolumeMarks(pair.owner.volumes).write(at(A), Mark("", version))
    with pytest.raises(OSError, match="was restored"):
        pair.copy()
    assert (pair.arrive() / "file").read_text() == "one"


@pytest.mark.ci
@abilities.needs(abilities.MOUNT)
def test_a_volume_directory_that_is_a_mount_point_is_not_deleted(tmp_path):
    def check():
        pair = closing.enter_context(Pair(tmp_path / "a", tmp_path / "b"))
        subprocess.run(["mount", "-ttmpfs", "none", pair.volume], check=True)
        (pair.volume / "file").write_text("one")
        with pytest.raises(OSError, match="mount point"):
            directories.drop(pair.owner, at(A), Mark("id"), sets_aside=False)
        assert (pair.volume / "file").read_text() == "one"
        assert VolumeMarks(pair.owner.volumes).read(at(A)) == Mark("id")

    with contextlib.ExitStack() as closing:
        threads.in_thread(check, threads.MOUNTS)
