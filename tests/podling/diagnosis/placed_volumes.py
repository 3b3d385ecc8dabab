"""Local PersistentVolumes with records."""

import msgspec

from podling.kube.objects import database_roles, own_volumes, volume_state
from podling.kube.objects.database_roles import Roles, Stage, Standby
from podling.kube.objects.volume_state import State, VolumeRecord

NOW = 1_800_000_000.0
RECORD = VolumeRecord(
    format=1, cluster=7, identity="id", state=State.OPEN, holder="node-a", moment=NOW - 9.5
)


def volume(claim="data", node="node-b", *, recorded=True, **record):
    """Return the volume `pv-CLAIM` of `shop/CLAIM`, which by default has a recent copy on `a`."""
    driver = own_volumes.LOCAL if node else own_volumes.SHARED
    spec = {
        "csi": own_volumes.source(driver, f"pv-{claim}", node),
        "claimRef": {"namespace": "shop", "name": claim},
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "nodeAffinity": own_volumes.node_affinity(node or "any"),
    }
    stored = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"pv-{claim}"},
        "spec": spec,
        "status": {"phase": "Bound"},
    }
    volume_record = msgspec.structs.replace(RECORD, **record) if recorded else None
    return volume_state.recorded(stored, volume_record)


def database(stored=None, **roles):
    """Return a volume that by default has a current standby on `c`, and no copy."""
    stored = stored or volume(holder="", is_copied=False)
    usual = {"standby": Standby("node-c", 1, Stage.CURRENT), "numbers": 1}
    usual["replaces_copies"] = not volume_state.of(stored).is_copied
    return database_roles.recorded(stored, Roles(format=1, identity="id", **usual | roles))


def behind(until):
    return Standby("node-c", 1, Stage.FOLLOWING, until)


def changed(stored, **record):
    volume_record = msgspec.structs.replace(volume_state.of(stored), **record)
    return volume_state.recorded(stored, volume_record)
