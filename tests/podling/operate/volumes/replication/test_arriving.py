"""Turning a copy into the volume's directory, and what happens to files that are in the way."""

import shutil

import pytest

from podling.controlplane.controllers.storage.copies.disks import Arrival, InUse
from podling.kube.objects.volume_state import Mark, Version
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes.replication import arriving, directories, store
from tests.contract.disks import B, at
from tests.podling.operate.volumes.agent.disk_rig import Directories
from tests.podling.operate.volumes.replication.pair import arrived, described, interrupted


@pytest.fixture
def order(pair):
    (pair.volume / "file").write_text("one")
    return Arrival(at(B), "id", pair.copy())


def earlier_directory(pair, mark):
    (path := pair.holder.volumes / at(B)).mkdir(parents=True)
    (path / "file").write_text("earlier")
    VolumeMarks(pair.holder.volumes).write(at(B), mark)
    return path


def set_aside(layout, pattern="file"):
    return sorted(each.read_text() for each in layout.volumes.glob(f"set-aside/*/{pattern}"))


@pytest.mark.parametrize(
    "mark", [Mark("id", Version(1, 9)), Mark("id", Version(2, 0)), Mark("other", Version(2, 9))]
)
def test_a_move_preserves_an_outdated_or_unrelated_directory_that_is_at_its_destination(
    pair, order, mark
):
    path = earlier_directory(pair, mark)
    assert arriving.arrive(pair.holder, order) == Version(2, order.version.serial)
    assert ((path / "file").read_text(), set_aside(pair.holder)) == ("one", ["earlier"])


def test_a_delayed_request_to_move_a_volume_does_not_replace_a_newer_directory(pair, order):
    path = earlier_directory(pair, Mark("id", Version(3, 0)))
    with pytest.raises(OSError, match="already has a newer version"):
        arriving.arrive(pair.holder, order)
    assert (path / "file").read_text() == "earlier"


def test_repeating_a_finished_move_fails_if_the_new_directory_was_deleted(pair, order):
    shutil.rmtree(pair.arrive())
    with pytest.raises(OSError, match="does not have the copy"):
        arriving.arrive(pair.holder, order)


def refused_for_a_pod(pair, order):
    """Leave an arrival that has made its tree, and return the directory that was in its way."""
    path, rig = earlier_directory(pair, Mark("id")), Directories()
    rig.layouts = {B: pair.holder}
    with rig.pod(at(B)), pytest.raises(InUse):
        arriving.arrive(pair.holder, order)
    assert (path / "file").read_text() == "earlier"
    return path


def test_a_move_refused_because_a_pod_uses_the_destination_can_be_repeated_later(pair, order):
    refused_for_a_pod(pair, order)
    (pair.volume / "other").touch()
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_an_empty_directory_left_by_an_interrupted_move_is_replaced_by_the_copy(pair, order):
    (refused_for_a_pod(pair, order) / "file").unlink()
    VolumeMarks(pair.holder.volumes).write(at(B), Mark("id", Version(2, order.version.serial)))
    assert (pair.arrive() / "file").read_text() == "one"


def test_a_volume_that_was_moved_with_files_counts_as_damaged_if_it_is_later_found_empty(
    pair, order
):
    pair.arrive()
    assert VolumeMarks(pair.holder.volumes).read(at(B)).expects_data


def test_a_read_only_volume_directory_is_still_read_only_after_a_move(pair, order):
    pair.volume.chmod(0o500)
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_files_kept_in_the_set_aside_folder_never_replace_earlier_ones_of_the_same_name(
    pair, tmp_path
):
    for text in "abcde":
        (tmp_path / "file").write_text(text)
        directories.set_aside(pair.holder, tmp_path / "file", "v")
    assert sorted(each.read_text() for each in pair.holder.volumes.glob("*/v-*")) == [*"abcde"]


def test_a_copy_kept_for_the_user_includes_changes_committed_just_before_a_crash(tmp_path):
    holder = interrupted(tmp_path)
    arriving.drop(holder, "v", directories.look(holder, B, None).copies["v"], sets_aside=True)
    assert set_aside(holder, "folder/file") == ["two"]


def test_committed_changes_that_cannot_be_applied_at_startup_are_applied_later(tmp_path):
    holder = interrupted(tmp_path)
    journal = store.Store(holder, "v").next / "journal"
    journal.rename(tmp_path / "journal")
    store.recover(holder)
    (tmp_path / "journal").rename(journal)
    assert (arrived(holder) / "folder/file").read_text() == "two"
