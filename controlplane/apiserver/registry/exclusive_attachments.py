"""Keeps a volume that allows only one node from getting a second VolumeAttachment.

The attach and detach controller asks for one at a time, but a request of its former leader may
arrive at any later moment. So the creation of such an attachment looks for others of its volume,
and also writes a key that all these creations share. It starts over if that key has changed.
"""

from typing import Final

from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import Put, Storage, WriteResult
from podling.kube import kinds
from podling.kube.objects import csi_volumes, errors, meta
from podling.kube.objects.meta import Object

LATEST: Final = b"/podling/latest-attachment"
"""The shared key. Only its revision matters."""
ATTEMPTS: Final = 20


def applies(resource: Resource, obj: Object) -> bool:
    return (
        resource.kind == kinds.VOLUME_ATTACHMENT
        and meta.annotations(obj).get(csi_volumes.EXCLUSIVE) == "true"
        and csi_volumes.VOLUME in meta.labels(obj)
    )


async def create(storage: Storage, resource: Resource, attachment: Object, put: Put) -> WriteResult:
    """Store a new attachment. Raises Conflict if its volume has another one."""
    volume, prefix = meta.labels(attachment)[csi_volumes.VOLUME], resource.storage_range()
    for _ in range(ATTEMPTS):
        latest, revision = await storage.get(LATEST)
        stored = (await storage.list(prefix, prefix[:-1] + b"0")).kvs
        if same := next((each for each in stored if each.key == put.key), None):
            return WriteResult(False, revision, same)
        likely = (each for each in stored if volume.encode() in each.value)
        for other in (encoded.load(resource.kind, each) for each in likely):
            if meta.labels(other).get(csi_volumes.VOLUME) == volume:
                message = f"its volume is exclusively attached by {meta.name(other)}"
                raise errors.Conflict(
                    kind=resource.kind, name=meta.name(attachment), message=message
                )
        marker = Put(LATEST, b"", latest.mod_revision if latest else 0)
        if written := await storage.put_all([put, marker]):
            return WriteResult(True, written, None)
    raise errors.TooManyRequests("too many VolumeAttachments are being created at once")
