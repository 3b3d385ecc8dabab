"""Puts small images into a store."""

from podling.node.images import descriptors, packed_names, references
from tests.node.images import made_images

WEB = "docker.io/library/web:1"


def put(store, name, *contents, pinned=True, **options):
    """Store an image with a layer for each content. Without a name, it is a packed project."""
    layers = [made_images.layer({"file": content}) for content in contents]
    made = made_images.image(layers, **options)
    for blob in (made.manifest, *made.blobs.values()):
        store.add_blob(blob)
    name = name or packed_names.name("shop", made.digest)
    store.name(references.parse(name), descriptors.describe(made.manifest), pinned=pinned)
    return name
