"""Where the volumes of a backup go when a whole cluster is restored."""

import json
from dataclasses import replace

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import MachineEntry
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline import current_keys
from podling.controlplane.wal.disk import OsDisk
from podling.kube.objects import own_volumes, volume_state
from podling.operate.backups import restored_data
from podling.operate.backups.backup_files import Opened
from podling.operate.backups.contents import Contents
from podling.operate.backups.saved_volumes import VOLUMES
from tests.podling.cluster.served import CLUSTER
from tests.podling.diagnosis.placed_volumes import volume
from tests.podling.operate.backups.made_backups import backup, whole

MACHINE = MachineEntry("a", "192.0.2.1", "uid", True)
LOCAL, SHARED = "local.podling.io/node-1/pv-data", "shared.podling.io/pv-files"


def restore(top, volumes, cluster, former=CLUSTER, unsaved=()):
    """Restore into `top/cluster`, and return the PersistentVolumes that its store would have."""
    (layout := Layout.at(top / "cluster")).create()
    held = {own_volumes.folder(it["spec"]["csi"]): it["metadata"]["name"] for it in volumes}
    stored = [
        KeyValue(VOLUMES + it["metadata"]["name"].encode(), encoded.dump(it), 1, 1, 1, 0)
        for it in (*volumes, *unsaved)
    ]
    current_keys.save(OsDisk(), top / "snapshot", current_keys.CurrentKeys(1, stored, {}))
    plain = backup(top / "backup", [each for folder in held for each in whole(folder)])
    opened = Opened(plain, top / "snapshot", Contents(held))
    restored_data.restore(layout, opened, cluster, former, print)
    return [json.loads(each.value) for each in opened.keys().records]


def filled(folder):
    return sorted(str(each.parent.relative_to(folder)) for each in folder.rglob("file"))


@pytest.mark.parametrize("machine", [None, MACHINE])
@pytest.mark.parametrize("former", [None, MACHINE])
def test_another_node_s_volume_is_left_only_if_its_machine_can_join_again(
    tmp_path, machine, former
):
    clusters = (replace(CLUSTER, machine=each) for each in (machine, former))
    [stored] = restore(tmp_path, [volume(node="node-b")], *clusters)
    found = volume_state.owner(stored), filled(Layout.at(tmp_path / "cluster").volumes)
    assert found == (("node-b", []) if machine and former else ("node-1", [LOCAL]))


@pytest.mark.parametrize("is_mounted", [True, False])
def test_only_shared_volumes_go_to_the_directory_that_all_machines_mount(tmp_path, is_mounted):
    cluster = replace(CLUSTER, shared_volumes=str(tmp_path / "nfs") if is_mounted else "")
    restore(tmp_path, [volume(node="node-1"), volume("files", node="")], cluster)
    found = filled(Layout.at(tmp_path / "cluster").volumes), filled(tmp_path / "nfs")
    assert found == (([LOCAL], [SHARED]) if is_mounted else ([LOCAL, SHARED], []))


def test_a_shared_volume_that_has_outlived_its_cluster_keeps_its_newer_files(tmp_path):
    (tmp_path / "nfs" / SHARED / "newer").mkdir(parents=True)
    cluster = replace(CLUSTER, shared_volumes=str(tmp_path / "nfs"))
    restore(tmp_path, [volume("files", node="")], cluster)
    assert filled(tmp_path) == [] and (tmp_path / "nfs" / SHARED / "newer").exists()


def test_a_volume_that_is_on_this_disk_or_not_in_the_backup_stays_with_its_node(tmp_path):
    (layout := Layout.at(tmp_path / "cluster")).create()
    (layout.volumes / "local.podling.io/node-b/pv-data").mkdir(parents=True)
    stored = restore(tmp_path, [volume()], CLUSTER, unsaved=[volume("unsaved")])
    assert [*map(volume_state.owner, stored)] == ["node-b"] * 2 and not filled(tmp_path)
