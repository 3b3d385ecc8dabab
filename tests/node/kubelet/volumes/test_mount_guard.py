"""A pod gets a local volume only if it is open, and its directory is the recorded one."""

import pytest

from podling.kube.objects.volume_state import Mark, State
from podling.node.kubelet.containers.references import Sources, VolumeError
from podling.node.volume_marks import VolumeMarks
from tests.kube.objects.placed import VERSION, placed, record
from tests.node.kubelet.builders import UID
from tests.node.kubelet.volumes.builders import FACTS, volumes, with_volume

FOLDER = "local.podling.io/node-a/v"
POD = with_volume(persistentVolumeClaim={"claimName": "data"})


@pytest.fixture
def marks(tmp_path):
    (tmp_path / "own" / FOLDER).mkdir(parents=True)
    (tmp_path / "own" / FOLDER / "rows").touch()
    (marks := VolumeMarks(tmp_path / "own")).write(FOLDER, Mark("id", VERSION, expects_data=True))
    return marks


def set_up(node, **fields):
    node.set_up(POD, Sources(volumes={"v": placed(record(**fields))}), FACTS)


def test_once_a_pod_has_mounted_a_volume_an_empty_directory_no_longer_counts_as_data_loss(
    tmp_path, marks
):
    set_up(node := volumes(tmp_path))
    assert (node.directory(UID, "v") / "rows").exists()
    assert marks.read(FOLDER) == Mark("id", VERSION)


@pytest.mark.parametrize("fields", [{"state": State.COMPLETE}, {"identity": "other"}])
def test_a_volume_that_may_not_be_mounted_is_left_untouched(tmp_path, marks, fields):
    with pytest.raises(VolumeError, match="the volume cannot be used"):
        set_up(node := volumes(tmp_path), **fields)
    assert not node.directory(UID, "v").is_symlink()
    assert marks.read(FOLDER).expects_data


def test_a_pod_keeps_its_mount_of_a_moving_volume_but_cannot_remount_it_after_a_node_restart(
    tmp_path, marks
):
    set_up(node := volumes(tmp_path))
    marks.write(FOLDER, Mark("id", VERSION, closed=3))
    set_up(node, state=State.CLOSED)

    with pytest.raises(VolumeError, match="has just been closed"):
        set_up(volumes(tmp_path))
    set_up(volumes(tmp_path), generation=4)


def test_mounting_a_volume_that_is_never_copied_writes_no_metadata(tmp_path):
    (tmp_path / "own" / FOLDER).mkdir(parents=True)
    volumes(tmp_path).set_up(POD, Sources(volumes={"v": placed(None)}), FACTS)
    assert [each.name for each in (tmp_path / "own").iterdir()] == ["local.podling.io"]
