"""A claim of the default class, and the volume source that names it."""

CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
}
CLAIMED = {"persistentVolumeClaim": {"claimName": "data"}}
