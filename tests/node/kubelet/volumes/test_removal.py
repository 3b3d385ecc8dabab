"""Deleting a claim or a cluster removes no file through a mount."""

import pytest

from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.objects import own_volumes
from tests.e2e.shell import Shell
from tests.node.kubelet.volumes.mounting import bind, points


@pytest.fixture
def disk(machine):
    (machine / "disk").mkdir()
    (machine / "disk/file").touch()
    yield machine / "disk"
    assert (machine / "disk/file").exists()


@pytest.mark.parametrize("place", [".", "below"])
async def test_a_volume_with_a_mount_is_not_reclaimed(machine, disk, place):
    csi = {"driver": own_volumes.SHARED, "volumeHandle": "pvc-1"}
    bind(disk, machine / own_volumes.folder(csi) / place)
    with pytest.raises(OSError, match="holds a mount"):
        await VolumeFolders(machine).remove(csi)


@pytest.mark.release
@pytest.mark.parametrize("options", [(), ("--keep-volumes",)])
def test_a_purge_unmounts_what_is_the_kubelets_and_keeps_other_mounts(machine, disk, options):
    layout = Layout.at(machine / "c")
    layout.create()
    kept = ["data/node-2", "data/volumes/local/a", "logs/other"]
    for place in (*kept, "data/node-1/kubelet/plugins/a/globalmount"):
        bind(disk, layout.root / place)
    assert "kept in" in Shell(layout.root)("down", "--purge", *options)
    assert points(layout.root) == kept
    assert not (layout.root / "data/node-1").exists()
    assert "kept in" in Shell(layout.root)("down", "--purge"), "another purge tries again"


@pytest.mark.release
@pytest.mark.parametrize("options", [(), ("--keep-volumes",)])
def test_a_purge_empties_the_disks_that_were_given_to_the_cluster_itself(machine, options):
    layout = Layout.at(machine / "c")
    layout.create()
    for name in ("data", "pki"):
        (machine / name / "old").mkdir(parents=True)
        bind(machine / name, layout.root / name)
    Shell(layout.root)("down", "--purge", *options)
    assert list(machine.glob("*/old")) == []
