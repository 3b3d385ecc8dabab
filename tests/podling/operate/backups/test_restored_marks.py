"""Restored files are never taken for those that a volume's mark and copy describe."""

import shutil
from dataclasses import replace

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import MachineEntry, NodeEntry
from podling.kube.objects import volume_state
from podling.kube.objects.volume_state import Mark
from podling.node.volume_marks import VolumeMarks
from podling.operate.backups import archive, backup_files, replacement
from podling.operate.backups.saved_volumes import VOLUMES
from tests.podling.diagnosis.placed_volumes import volume
from tests.podling.operate.backups import stores

pytestmark = pytest.mark.ci
KEY, FOLDER = VOLUMES + b"pv-data", "local.podling.io/node-1/pv-data"


@pytest.fixture
def source(served, tmp_path):
    served.front.close()
    stores.fill(served, tmp_path, {KEY: volume(node="node-1")})
    (served.layout.volumes / FOLDER).mkdir(parents=True)
    (served.layout.volumes / FOLDER / "file").write_text("saved")
    return served


@pytest.mark.parametrize("has_data", [True, False])
def test_a_restore_drops_the_record_and_the_mark_of_what_it_fills(source, tmp_path, has_data):
    archive.save(source.layout, tmp_path / "backup", print, archive.Options(has_data=has_data))
    (target := Layout.at(tmp_path / "restored")).create()
    (marks := VolumeMarks(target.volumes)).write(FOLDER, Mark("old"))
    spec = ClusterSpec(user_ids="single")
    archive.restore(target, tmp_path / "backup", spec, set(), new_keys=False)
    assert volume_state.of(stores.read(target)[1][KEY]) is None
    assert (marks.read(FOLDER) is None) == has_data


@pytest.mark.parametrize("exists", [True, False])
def test_a_replaced_volume_loses_its_identity_also_where_it_has_moved(source, tmp_path, exists):
    layout, moved = source.layout, "local.podling.io/node-c/pv-data"
    archive.save(layout, tmp_path / "backup", print)
    shutil.rmtree(layout.volumes / FOLDER)
    (marks := VolumeMarks(layout.volumes)).write(moved, Mark("old"))
    if exists:
        (layout.volumes / moved / "newer").mkdir(parents=True)
    machine, node = MachineEntry("c", "192.0.2.3", "uid", True), NodeEntry("node-c", "", 1, 53)
    cluster = replace(source.cluster, machine=machine, replicas=(), nodes=(node,))
    former = replacement.replace(layout, cluster, "shop/data", tmp_path / "backup", b"")
    assert (layout.volumes / moved / "file").read_text() == "saved"
    assert marks.read(moved) == Mark("")
    assert (former / "newer").exists() if exists else former is None
    assert len(list((layout.volumes / moved).parent.iterdir())) == 1 + exists


def test_a_restore_removes_what_a_killed_one_has_left_but_no_former_data(source, tmp_path):
    layout = source.layout
    archive.save(layout, tmp_path / "backup", print)
    beside = (layout.volumes / FOLDER).parent
    killed = layout.root / "run/backup-scratch-x", beside / ".replaced-pv-data.x/.restoring-new.y"
    for each in (*killed, former := beside / ".replaced-pv-data.z/volume"):
        each.mkdir(parents=True)

    cluster = replace(source.cluster, replicas=())
    replacement.replace(layout, cluster, "shop/data", tmp_path / "backup", b"")

    assert [each.exists() for each in (*killed, former)] == [False, False, True]


def test_a_command_leaves_the_scratch_folder_of_one_that_runs(source):
    with backup_files.scratch_folder(source.layout) as first:
        with backup_files.scratch_folder(source.layout) as second:
            assert first.exists() and second != first
        assert not second.exists()
