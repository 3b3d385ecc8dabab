"""Packed projects as another machine or release might have made them."""

import json

from podling.node.images import descriptors, packed_names, references
from podling.node.runtime.packed_label import NAME


def relabeled(store, name, *, pinned=True, **changes):
    """Store a packed project again, as another machine or release might have made it."""
    image = store.find(name)
    config = json.loads(store.blob(image.id).read_bytes())
    labels = config["config"]["Labels"]
    labels[NAME] = json.dumps(json.loads(labels[NAME]) | changes)
    manifest = json.loads(store.blob(image.manifest.digest).read_bytes())
    manifest["config"]["digest"] = store.add_blob(json.dumps(config).encode())
    content = json.dumps(manifest).encode()
    other = packed_names.name("other", store.add_blob(content))
    store.name(references.parse(other), descriptors.describe(content), pinned=pinned)
    return other


def python(name):
    return {"venv": ".venv", "name": name, "path": f"/gone/{name}", "system_packages": False}
