"""Finds the packed and loaded images that the objects in a snapshot name."""

import contextlib
import re
from collections.abc import Iterable
from typing import Final

from podling.controlplane.store.key_values import KeyValue
from podling.node.images import references
from podling.node.images.descriptors import Descriptor
from podling.node.images.shared_store import SharedStore

_INVENTORIES: Final = (
    b"/registry/configmaps/kube-system/podling-images",
    b"/registry/events/",
    b"/registry/minions/",
)
"""These name images whether or not anything uses them."""
_IMAGE: Final = re.compile(rb'"(?:image|reference)":"([^"\\]{1,500})"')
_DIGEST: Final = re.compile(rb"sha256:[0-9a-f]{64}")


def in_use(store: SharedStore, stored: Iterable[KeyValue]) -> dict[str, Descriptor]:
    """Return their manifests by name. Pulled images are left to their registries."""
    written, digests = set[bytes](), set[bytes]()
    for record in stored:
        if not record.key.startswith(_INVENTORIES):
            written.update(_IMAGE.findall(record.value))
            digests.update(_DIGEST.findall(record.value))
    names = set[str]()
    for text in written:
        with contextlib.suppress(references.InvalidReference):
            names.add(str(references.parse(text.decode(errors="replace"))))
    return {
        name: held.manifest
        for name, held in store.held().items()
        if held.mark and (name in names or held.manifest.digest.encode() in digests)
    }
