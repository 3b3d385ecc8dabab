"""What a backup holds of volumes if its destination has little room."""

import errno
import io
import tarfile

import pytest

from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.store.key_values import KeyValue
from podling.kube.objects import own_volumes
from podling.operate.backups import contents
from podling.operate.backups.saved_volumes import VOLUMES
from tests.podling.operate.volumes.recorded_pods import mount


@pytest.mark.ci
@pytest.mark.parametrize("is_one_group", [False, True])
def test_a_volume_that_does_not_fit_leaves_its_room_to_the_others(stopped, is_one_group):
    def stored(name, size):
        csi = own_volumes.source(own_volumes.LOCAL, name, "node-1")
        (folder := stopped.layout.volumes / own_volumes.folder(csi)).mkdir(parents=True)
        (folder / "file").write_bytes(b"x" * size)
        mount(stopped.layout, "pod" if is_one_group else name, own_volumes.folder(csi))
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}}
        value = encoded.dump(volume | {"spec": {"csi": csi}})
        return KeyValue(VOLUMES + name.encode(), value, 1, 1, 1, 0)

    def check_room(size):
        if file.tell() + size > 6 << 20:
            raise OSError(errno.ENOSPC, "the disk is too full")

    with tarfile.open(None, "w", file := io.BytesIO()) as archive:
        volumes = [stored("large", 9 << 20), stored("small", 3 << 20)]
        held = contents.Writer(archive, check_room).write(stopped.layout, stopped.cluster, volumes)
    assert (list(held.volumes.values()), list(held.failed_volumes)) == (["small"], ["large"])
