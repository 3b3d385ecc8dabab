"""Finds the real images that the pods in a backup ran, since the backup does not hold them."""

import contextlib
from collections.abc import Collection, Iterable, Iterator

from podling.controlplane.apiserver.storage import encoded, interface
from podling.controlplane.store.key_values import KeyValue
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.node import real_images
from podling.node.images import references
from podling.node.kubelet.planning import pod_spec

PODS = b"/registry/pods/"


def find(records: Iterable[KeyValue], earlier: Collection[str]) -> list[str]:
    """Return their complete names.

    `earlier` is the result for the previous restore, whose images pods may still be waiting for.
    """
    found = set[str]()
    for record in records:
        if record.key.startswith(PODS):
            with contextlib.suppress(encoded.Undecodable):  # It is damaged or encrypted.
                found.update(_of_pod(encoded.load(kinds.POD, interface.KeyValue(*record)), earlier))
    return sorted(found)


def _of_pod(pod: Object, earlier: Collection[str]) -> Iterator[str]:
    for status in pod_spec.container_statuses(pod):
        image = status.get("image", "")
        with contextlib.suppress(references.InvalidReference):
            name = str(references.parse(image))
            if name in earlier or real_images.is_real(image, status.get("imageID", "")):
                yield name
