"""Which volumes a backup has, and that a restore makes only whole ones and replaces no data."""

from dataclasses import replace

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.store.key_values import KeyValue
from podling.operate.backups import archive, filling, replacement, saved_volumes
from podling.operate.backups.saved_volumes import VOLUMES
from tests.podling.diagnosis.placed_volumes import volume
from tests.podling.operate.backups import stores
from tests.podling.operate.backups.made_backups import backup, whole, whole_in_format_3

FOLDER = "local.podling.io/node-1/pv-data"


@pytest.mark.parametrize(
    "stream",
    [
        [*whole("a"), *whole("b"), *whole("c", mode=0o500)],
        whole("a", "b", "c", mode=0o500),
        [*whole_in_format_3("a"), *whole_in_format_3("b"), *whole_in_format_3("c", 0o500)],
        [*whole_in_format_3("a"), *whole("b")[:-1], *whole("c", mode=0o500)],
    ],
    ids=["apart", "one group", "format 3", "mixed"],
)
def test_each_wanted_volume_is_made_from_its_own_records(tmp_path, stream):
    path = backup(tmp_path / "backup", stream)
    filling.fill_volumes(path, {name: tmp_path / "to" / name for name in "ac"})
    made = {each.name: (each / "file").read_text() for each in (tmp_path / "to").iterdir()}
    assert made == {"a": "a", "c": "c"}
    assert (tmp_path / "to/c").stat().st_mode & 0o777 == 0o500


@pytest.mark.parametrize(
    "rest", [[], whole("b")[:-1], [*whole("b")[:-1], *whole("c")], whole_in_format_3("b")[:-1]]
)
def test_no_volume_is_made_if_one_is_incomplete(tmp_path, rest):
    path = backup(tmp_path / "backup", [*whole("a"), *rest])
    with pytest.raises(LauncherError, match="the volume b is incomplete"):
        filling.fill_volumes(path, {name: tmp_path / "to" / name for name in "ab"})
    assert not [*(tmp_path / "to").iterdir()]


def test_a_restore_removes_nothing_beside_its_volume(tmp_path):
    (other := tmp_path / "to/other").mkdir(parents=True)
    filling.fill_volumes(backup(tmp_path / "backup", whole("a")), {"a": tmp_path / "to/a"})
    assert other.exists()


@pytest.mark.parametrize(
    ("phase", "policy", "names"),
    [
        ("Bound", "Delete", ["shop/data"]),
        ("Released", "Retain", ["pv-data"]),
        ("Failed", "Retain", ["pv-data"]),
        ("Released", "Delete", []),
    ],
)
def test_only_a_volume_that_is_being_deleted_is_left_out(phase, policy, names):
    stored = volume() | {"status": {"phase": phase}}
    stored["spec"]["persistentVolumeReclaimPolicy"] = policy
    damaged = KeyValue(VOLUMES + b"damaged", b"\xff", 1, 1, 1, 0)
    listed = [damaged, KeyValue(VOLUMES + b"pv-data", encoded.dump(stored), 1, 1, 1, 0)]
    found = saved_volumes.find(listed, failed := {})
    assert [each.name for each in found] == names
    assert [*failed] == ["damaged"]


@pytest.fixture
def saved(served, tmp_path):
    """A cluster with a backup of its volume `data`. The directory of `lost` was missing."""
    served.front.close()
    volumes = {VOLUMES + f"pv-{it}".encode(): volume(it, "node-1") for it in ("data", "lost")}
    stores.fill(served, tmp_path, volumes)
    (served.layout.volumes / FOLDER).mkdir(parents=True)
    (served.layout.volumes / FOLDER / "file").write_text("saved")
    held = archive.save(served.layout, tmp_path / "backup", print)
    assert held.volumes == {FOLDER: "shop/data"}
    assert held.failed_volumes == {"shop/lost": "its directory is missing"}
    (served.layout.volumes / FOLDER / "file").write_text("newer")
    return served


@pytest.mark.ci
def test_a_volume_is_not_replaced_under_a_pod_and_its_former_data_is_kept(saved, tmp_path):
    layout, cluster = saved.layout, replace(saved.cluster, replicas=())
    link = layout.data("node-1") / "kubelet/pods/uid/volumes/data"
    link.parent.mkdir(parents=True)
    link.symlink_to(target := layout.volumes / FOLDER)
    with pytest.raises(LauncherError, match="a pod on this machine has the volume"):
        replacement.replace(layout, cluster, "shop/data", tmp_path / "backup", b"")
    assert (target / "file").read_text() == "newer"
    link.unlink()
    former = replacement.replace(layout, cluster, "shop/data", tmp_path / "backup", b"")
    assert [(each / "file").read_text() for each in (target, former)] == ["saved", "newer"]


@pytest.mark.ci
@pytest.mark.parametrize("exists", [True, False])
def test_a_restore_fills_only_the_volumes_that_the_disk_lacks(saved, tmp_path, exists):
    (target := Layout.at(tmp_path / "restored")).create()
    if exists:
        (target.volumes / FOLDER).mkdir(parents=True)
        (target.volumes / FOLDER / "file").write_text("newer")
    spec = ClusterSpec(user_ids="single")
    archive.restore(target, tmp_path / "backup", spec, set(), new_keys=False)
    assert (target.volumes / FOLDER / "file").read_text() == ("newer" if exists else "saved")
