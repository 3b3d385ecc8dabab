"""Local PersistentVolumes with a record of their place."""

from podling.kube.objects import own_volumes, volume_state
from podling.kube.objects.volume_state import State, Version, VolumeRecord

VERSION = Version(2, 5)


def record(**fields):
    usual = {
        "cluster": 7,
        "identity": "id",
        "state": State.OPEN,
        "version": VERSION,
        "generation": 3,
    }
    return VolumeRecord(format=1, **usual | fields)


def placed(volume_record, node="node-a", name="v"):
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": own_volumes.source(own_volumes.LOCAL, name, node),
        "nodeAffinity": own_volumes.node_affinity(node),
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}}
    return volume_state.recorded(volume | {"spec": spec}, volume_record)
