"""What an arrival takes for its own result, and what it never replaces."""

import shutil

import pytest

from podling.controlplane.controllers.storage.copies.disks import Arrival, InUse
from podling.kube.objects.volume_placement import Mark, Version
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
def test_a_directory_of_an_earlier_stay_or_another_volume_is_not_the_result(pair, order, mark):
    path = earlier_directory(pair, mark)
    assert arriving.arrive(pair.holder, order) == Version(2, order.version.serial)
    assert ((path / "file").read_text(), set_aside(pair.holder)) == ("one", ["earlier"])


def test_a_late_order_leaves_a_newer_directory_alone(pair, order):
    path = earlier_directory(pair, Mark("id", Version(3, 0)))
    with pytest.raises(OSError, match="newer than the order"):
        arriving.arrive(pair.holder, order)
    assert (path / "file").read_text() == "earlier"


def test_a_repeated_order_fails_if_its_directory_has_gone(pair, order):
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


def test_a_directory_is_not_taken_from_a_pod_and_the_next_copy_is_whole(pair, order):
    refused_for_a_pod(pair, order)
    (pair.volume / "other").touch()
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_an_empty_directory_with_the_mark_of_an_unfinished_arrival_is_not_its_result(pair, order):
    (refused_for_a_pod(pair, order) / "file").unlink()
    VolumeMarks(pair.holder.volumes).write(at(B), Mark("id", Version(2, order.version.serial)))
    assert (pair.arrive() / "file").read_text() == "one"


def test_a_volume_that_has_arrived_with_files_may_not_be_found_empty(pair, order):
    pair.arrive()
    assert VolumeMarks(pair.holder.volumes).read(at(B)).is_resting


def test_a_directory_that_its_pod_has_made_read_only_arrives_so(pair, order):
    pair.volume.chmod(0o500)
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_what_is_set_aside_never_replaces_what_was_set_aside_before(pair, tmp_path):
    for text in "abcde":
        (tmp_path / "file").write_text(text)
        directories.set_aside(pair.holder, tmp_path / "file", "v")
    assert sorted(each.read_text() for each in pair.holder.volumes.glob("*/v-*")) == [*"abcde"]


def test_a_copy_is_set_aside_with_the_changes_that_were_committed(tmp_path):
    holder = interrupted(tmp_path)
    arriving.drop(holder, "v", directories.look(holder, B, None).copies["v"], keeps=True)
    assert set_aside(holder, "folder/file") == ["two"]


def test_a_commit_that_cannot_be_applied_at_a_start_still_counts_later(tmp_path):
    holder = interrupted(tmp_path)
    journal = store.Store(holder, "v").next / "journal"
    journal.rename(tmp_path / "journal")
    store.recover(holder)
    (tmp_path / "journal").rename(journal)
    assert (arrived(holder) / "folder/file").read_text() == "two"
