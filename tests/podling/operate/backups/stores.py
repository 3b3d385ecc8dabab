"""Writes and reads the store of a stopped cluster."""

import json

from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline import current_keys, replay
from podling.controlplane.wal.disk import OsDisk
from podling.operate.backups import restored_stores

SERVICE = b"/registry/services/specs/default/web"
NOTE = b"/registry/configmaps/default/note"


def _object(kind, name, **fields):
    return {"kind": kind, "apiVersion": "v1", "metadata": {"name": name}, **fields}


OBJECTS = {
    NOTE: _object("ConfigMap", "note", data={"url": "127.1.0.20:80"}),
    SERVICE: _object("Service", "web", spec={"clusterIP": "127.1.0.20"}),
}
REVISION = 9


def fill(served, scratch, objects=OBJECTS):
    records = [KeyValue(key, json.dumps(obj).encode(), 2, 2, 1, 0) for key, obj in objects.items()]
    current_keys.save(OsDisk(), scratch / "first", current_keys.CurrentKeys(REVISION, records, {}))
    made = restored_stores.create(served.layout.root / "data", served.cluster, scratch / "first")
    served.change(cluster_id=made.cluster_id, replicas=made.replicas)


def read(layout, replica="replica-1"):
    """Return the revision of a store, and its objects by their keys."""
    path = layout.root.with_suffix(f".{replica}")
    replay.save(OsDisk(), [layout.data(replica)], path)
    keys = current_keys.load(OsDisk(), path)
    path.unlink()
    return keys.revision, {each.key: json.loads(each.value) for each in keys.records}
